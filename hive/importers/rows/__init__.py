"""Keeps the rows of a source, texts or links, equal to its file.

`identities` turns a document into rows. `sources` finds the source that it continues, `adoption`
adds stored entries that the history lacks, `planning` compares, and `writing` carries out the plan.
`matched` passes paragraphs and other texts without an identity to the same planner.
`erasures` and `sketches` recognise erased rows that have changed and have no id.
"""
