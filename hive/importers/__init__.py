"""Imports files as memories, entities and links.

`files` picks a reader from `formats` or `products`, which fills a `model.Document`. `writing` has
the importer. It follows table rows and links by their identity (`rows`), and paragraphs by their
content (`planning`). Both use the node's `rows.history`.
"""
