"""Helpers that several test files of this package use."""

MAY = 1_714_521_600_000  # 2024-05-01


def texts(document):
    return [item.text for item in document.items]
