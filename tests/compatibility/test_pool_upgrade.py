"""A pool of the last release is upgraded and rolled back node by node, behind the real HAProxy."""

import pytest

from tests.compatibility.release import RELEASES
from tests.support.custody.key_stores import require
from tests.support.pool.processes import NAMES, real_pool
from tests.support.pool.working_agents import Agents, new_tokens

pytestmark = [pytest.mark.slow, pytest.mark.release]


def require_one_service(pool, step, orders):
    """Each node knows the claim and all earlier idempotency keys, and adds a key."""
    token = pool.workload("web")
    for name in NAMES:
        assert pool.call(token, "claim", name, name="task")[0] == 409
        for key in (*orders, f"{step}-{name}"):
            status, body = pool.call(token, "remember", name, {"Idempotency-Key": key}, text=key)
            assert status == 200, body
            assert orders.setdefault(key, body["id"]) == body["id"]


@pytest.mark.usefixtures("any_release")
def test_a_rolling_upgrade_and_rollback_fail_no_call(build_of, tmp_path, pytestconfig):
    require(pytestconfig, "haproxy")
    old = build_of(list(RELEASES)[-1]).path
    with real_pool(tmp_path, old) as pool:
        token = pool.workload("web")
        assert pool.call(token, "claim", name="task", ttl_s=3_000)[0] == 200
        orders = {}
        agents = Agents(pool, new_tokens(pool, 3), pause_s=1)
        with agents.working(thread_count=2):
            for direction, build in (("upgrade", None), ("rollback", old)):
                # The primary is last, so each release leads nodes of the other.
                for name in sorted(NAMES, key=pool.primary().__eq__):
                    with agents.phase(f"{direction} of {name}"):
                        assert pool.end(name) == 0
                        pool.builds[name] = build
                        pool.up(name)
                        require_one_service(pool, f"{direction}-{name}", orders)
        for key, id in agents.stored.items():
            assert pool.call(token, "get", key=key)[1]["id"] == id
