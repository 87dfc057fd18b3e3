"""A federation with a pool rolls back to release 0.8 and forward again."""

from contextlib import suppress
from functools import partial

import pytest

from hive import HiveError, connect
from hive.errors import Conflict
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import CURRENT, PROTOCOL_12, eventually, federation

pytestmark = [pytest.mark.slow, pytest.mark.release]

POOL = ("acme", "acme-2", "acme-3")
EVERYONE = (*POOL, "bell")
SETTING = 'http_pool = "web"\n'


class Site:
    def __init__(self, nodes):
        self.nodes = nodes
        self.http = dict(zip(EVERYONE, free_addresses(len(EVERYONE)), strict=True))
        self.tokens = {}

    def set_up(self):
        nodes = self.nodes
        for name, listen in zip(EVERYONE, free_addresses(len(EVERYONE)), strict=True):
            if name in POOL[1:]:
                invite = nodes.hive("acme", f"invite {name} --standby")["invite"]
                nodes.hive(name, f"join {invite} --listen {listen}")
            file = nodes.home(name) / "config.toml"
            file.write_text(f'http = "{self.http[name]}"\n{file.read_text()}')
            self.restart(name, CURRENT, in_pool=name in POOL)
        self.tokens = dict.fromkeys(POOL, nodes.hive("acme", "token create")["token"])
        self.tokens["bell"] = nodes.hive("bell", "token create")["token"]

    def restart(self, name, build, *, in_pool=False):
        if name in self.nodes.running:
            self.nodes.stop(name)
        file = self.nodes.home(name) / "config.toml"
        file.write_text(SETTING * in_pool + file.read_text().replace(SETTING, ""))
        self.nodes.start(name, build)

    def call(self, node, operation, namespace="commons", **arguments):
        with connect(f"http://{self.http[node]}", token=self.tokens[node]) as client:
            return client.call(operation, namespace=namespace, **arguments)

    def has_pool_of(self, count):
        with connect(self.nodes.home("acme")) as operator:
            members = operator.call("status")["pool"]["nodes"]
        return [(member["state"], member["is_voter"]) for member in members] == [
            ("ready", True)
        ] * count

    def lists(self, name, wanted):
        with suppress(HiveError):
            return (
                sorted(memory["text"] for memory in self.call(name, "list")["memories"]) == wanted
            )
        return False

    def await_everywhere(self, *wanted):
        for name in EVERYONE:
            eventually(partial(self.lists, name, sorted(wanted)))


def test_a_pool_rolls_back_and_forward_and_loses_or_revives_nothing(build_of, tmp_path):
    old = build_of(PROTOCOL_12)
    with federation(CURRENT, tmp_path) as nodes:
        site = Site(nodes)
        site.set_up()
        eventually(partial(site.has_pool_of, 3))
        cursor = site.call("acme-3", "changes")["cursor"]
        claim = site.call("acme-2", "claim", "acme", name="task", ttl_s=3_000)
        first = site.call("acme-2", "remember", text="First", key="door")
        site.call("acme-3", "remember", text="zqmarker", key="secret")
        site.await_everywhere("First", "zqmarker")

        for count, name in reversed(list(enumerate(POOL))):
            site.restart(name, CURRENT)
            if count:
                eventually(partial(site.has_pool_of, count))
            site.restart(name, old)
        site.restart("bell", old)
        site.await_everywhere("First", "zqmarker")
        second = site.call("acme", "remember", text="Second", key="door", if_version=first["id"])
        site.call("acme", "forget", key="secret")
        site.call("acme-3", "remember", text="Standby")
        site.call("bell", "remember", text="Partner")
        site.await_everywhere("Second", "Standby", "Partner")
        assert not [
            file for file in tmp_path.glob("*/pool.sqlite*") if b"zqmarker" in file.read_bytes()
        ]

        for count, name in enumerate(POOL, 1):
            site.restart(name, CURRENT, in_pool=True)
            eventually(partial(site.has_pool_of, count))
        site.restart("bell", CURRENT)
        site.call("acme-3", "remember", text="Third", key="door", if_version=second["id"])
        assert site.call("acme-2", "get", key="door")["text"] == "Third"
        site.await_everywhere("Third", "Standby", "Partner")
        with pytest.raises(Conflict):
            site.call("acme-3", "claim", "acme", name="task")
        site.call("acme-2", "claim_release", "acme", name="task", fence=claim["fence"])
        events = site.call("acme-2", "changes", cursor=cursor)["changes"]
        assert {"Second", "Third", "Standby", "Partner"} <= {event["text"] for event in events}
