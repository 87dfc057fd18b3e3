"""Scores and orders the memories that match a query. Start at `retrieval`, then `page`."""
