"""Keeps the rows of a source, texts or links, equal to its file.

`identities` turns a document into rows. `locating` finds the source that it continues, `adoption`
adds stored entries that the history lacks, `planning` compares, and `storing` carries out the plan.
`edits` finds the new versions of texts without an id, `withholding` what must stay out, and
`sharing` what several files state. `pieces` and `notes` join and split paragraphs. `changes` runs
these steps.
"""
