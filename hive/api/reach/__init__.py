"""Recall and graph queries with `reach="federation"`."""
