"""Imports files as memories, entities and links.

`files` picks a reader from `formats` or `products`, which fills a `model.Document`. `planning`
compares documents with the store and with earlier imports, and `writing` carries out the plan.
"""
