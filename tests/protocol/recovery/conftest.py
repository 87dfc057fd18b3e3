from __future__ import annotations

import pytest

from tests.protocol.recovery.helpers import Cluster


@pytest.fixture
def cluster():
    return Cluster()
