from functools import partial

import pytest

from tests.node.issuer.helpers import NAMES


@pytest.fixture
def in_acme(in_world):
    return partial(in_world, names=NAMES)
