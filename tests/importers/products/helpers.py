"""Helpers that several test files of this package use."""

import json


def lines(*records):
    return "\n".join(map(json.dumps, records))
