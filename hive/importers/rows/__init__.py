"""Keeps the rows of a source, texts or links, equal to its file.

`identities` turns a document into rows. `sources` finds the source that it continues, `adoption`
adds stored entries that the history lacks, `planning` compares, and `writing` carries out the plan.
`edits` finds the new versions of texts without an id, `erasures` what must stay out (with
`sketches` and `lookups`), and `sharing` what several files state. `moves` follows the sources whose
folder is gone, and `missing` reports the others. `pieces` and `notes` join and split paragraphs.
`changes` runs these steps.
"""
