"""Helpers that several test files of this package use."""

EITHER = {"$or": [{"a": 1, "$or": [{"b": {"$gt": 2}}, {"c": None}]}, {"d": {"$nin": [3]}}], "e": 4}
