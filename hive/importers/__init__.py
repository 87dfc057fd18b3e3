"""Imports files as memories, entities and links.

`files` picks a reader from `formats` or `products`, which fills a `model.Document`. `writing` has
the importer, which compares every file with its history and writes the difference (`rows`).
"""
