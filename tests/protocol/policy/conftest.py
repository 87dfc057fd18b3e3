import pytest

from tests.support.policy.policy_world import Governed


@pytest.fixture
def world():
    return Governed()
