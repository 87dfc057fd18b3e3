"""Has a release leave a pool of three full standbys, with a retirement and a staged write.

The pool's homes are `ann`, the first node, `two` and `three`. The standby `old` issued an agent and
its tokens, and was then retired. That agent has written with an idempotency key, and holds a claim.
All nodes were killed when a majority had staged STAGED, and before any node had stored it.
"""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from importlib import import_module
from pathlib import Path

import httpx2
import trio

from hive.client.client import connect
from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import texts
from tests.compatibility.release import eventually
from tests.compatibility.walkthrough import hive

POOL = ("ann", "two", "three")
STAGED = "This write was only staged"
KEYED = "This write has an idempotency key"
_HAS_STAGED = Path("has-staged")


def remember(address, token, text, idempotency_key=None):
    headers = {"Authorization": f"Bearer {token}"}
    if idempotency_key:
        headers["Idempotency-Key"] = idempotency_key
    body = {"text": text, "namespace": "home"}
    url = f"http://{address}/v1/remember"
    return httpx2.post(url, json=body, headers=headers, timeout=120, trust_env=False)


def is_whole(home):
    with connect(home) as operator:
        members = operator.call("status")["pool"]["nodes"]
    return [(member["state"], member["is_voter"]) for member in members] == [("ready", True)] * 3


def _start(stack, home):
    command = [sys.executable, "-P", "-m", __name__, "up", "--home", home]
    node = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    stack.callback(node.kill)
    assert "is up" in node.stdout.readline()
    return node


def _retire_a_standby(stack):
    invite = hive("invite old --standby --home ann")["invite"]
    hive(f"join {invite} --home old --listen {free_addresses(1)[0]}")
    node = _start(stack, "old")
    hive("agent issue bot --allow home=remember,recall,supersede,forget_own --home old")
    made = {
        name: hive("token create --agent bot --home old")["token"] for name in ("token", "revoked")
    }
    hive("remember 'Written on the retired node' --agent bot -n home --home old")
    hive("retire old --to ann --yes --home ann")
    node.terminate()
    node.wait()
    hive(f"token revoke {made['revoked']} --home ann")
    return made


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    made = {home: dict(zip(("address", "http"), free_addresses(2), strict=True)) for home in POOL}
    with ThreadPoolExecutor() as threads, ExitStack() as stack:
        hive(f"init --home ann --name ann --listen {made['ann']['address']} --upgraded")
        for home in POOL:
            if home != "ann":
                invite = hive(f"invite {home} --standby --home ann")["invite"]
                hive(f"join {invite} --home {home} --listen {made[home]['address']}")
            settings = Path(home, "config.toml")
            added = f'http = "{made[home]["http"]}"\nhttp_pool = "web"\n'
            settings.write_text(added + settings.read_text())
            _start(stack, home)
        eventually(lambda: is_whole("ann"))
        made |= _retire_a_standby(stack)
        address = made["two"]["http"]
        with connect(f"http://{address}", token=made["token"]) as bot:
            made["cursor"] = bot.call("changes")["cursor"]
            made["fence"] = bot.call("claim", name="task", namespace="home", ttl_s=3_000)["fence"]
        made["keyed"] = remember(address, made["token"], KEYED, "key-1").json()["id"]
        eventually(lambda: texts("ann") == texts("two") == texts("three"))
        made["memories"] = texts("ann")
        threads.submit(remember, address, made["token"], STAGED)
        eventually(_HAS_STAGED.exists)
    _HAS_STAGED.unlink()
    assert sum(_has_staged(Path(home)) for home in POOL) >= 2
    return made


def _has_staged(home):
    with closing(import_module("hive.node.pool.table").PoolTable(home)) as table:
        return any(STAGED.encode() in batch.to_body() for _, batch in table.staged.values())


def _run_node():
    """Runs the release's node, which never stores STAGED after it has staged it."""
    staging = import_module("hive.node.pool.staging").Staging
    stage = staging._stage

    async def stage_and_wait(self, term, batches):
        is_staged = await stage(self, term, batches)
        if is_staged and STAGED.encode() in batches[0].runs[0].envelope:
            await trio.Path(_HAS_STAGED).touch()
            await trio.sleep_forever()
        return is_staged

    staging._stage = stage_and_wait
    import_module("hive.cli.main").main()


if __name__ == "__main__":
    _run_node()
