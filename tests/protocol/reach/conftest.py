import pytest

from tests.protocol.reach.helpers import Reaching


@pytest.fixture
def world():
    return Reaching()
