from functools import partial

import pytest

from tests.moving.helpers import BELL


@pytest.fixture
def run(in_world):
    return partial(in_world, names=("acme-1", *BELL), is_governed=False)
