import shlex

import pytest


@pytest.fixture
def ask(laptop, folder):
    return lambda line: laptop.ask(*shlex.split(line))
