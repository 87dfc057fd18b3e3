import pytest

from tests.protocol.durability.helpers import World


@pytest.fixture
def world():
    return World()
