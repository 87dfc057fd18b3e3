"""Divides the cases of one test between the default tier and `integration`."""

import pytest


def first_by_default(count, cases):
    """Parameters of which only the first `count` are in the default tier."""
    return [
        pytest.param(case, marks=[pytest.mark.integration] if number >= count else [])
        for number, case in enumerate(cases)
    ]
