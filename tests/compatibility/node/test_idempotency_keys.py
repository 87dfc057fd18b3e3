from contextlib import closing
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from hive.server.http import idempotency

pytestmark = pytest.mark.integration


def test_the_released_class_still_runs_a_function_once(tmp_path):
    async def main():
        run = AsyncMock(return_value={"id": "a"})
        with closing(idempotency.IdempotencyKeys(tmp_path, Mock())) as keys:
            bodies = [(await keys.run_once(b"agent", "key", [], run)).body for _ in range(2)]
        assert (bodies, run.call_count) == ([b'{"id":"a"}'] * 2, 1)

    trio.run(main)
