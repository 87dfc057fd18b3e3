from functools import partial

import pytest

from simulations.nodes.deployments.setup import add_standby
from tests.node.standbys.kinds.helpers import FIRST, STANDBY


@pytest.fixture
def in_pair(in_world):
    return partial(in_world, setup=add_standby, names=(FIRST, STANDBY), is_governed=False)
