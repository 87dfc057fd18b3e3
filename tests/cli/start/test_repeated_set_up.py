"""A set-up command whose state already holds does nothing. One that differs does not pass."""

from pathlib import Path

import pytest

from cli.common import builds
from cli.start import up
from hive.node.home import Home
from tests.support.node.node_world import address, eventually

pytestmark = pytest.mark.integration


def unchanged(world, home, line):
    assert world.ask(home, line)["changed"] is False
    assert "already" in world.type(home, line).output


def test_joining_again_changes_nothing_unless_the_node_would_differ(world):
    world.start()
    join, fingerprint = world.apply("bell")
    world.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    world.ask("bell", join)
    unchanged(world, "bell", join)
    for option in ("name bell-9", "region mars", f"listen {address()}"):
        world.fails("bell", f"{join} --{option}", 1, f"differs in: {option.split()[0]}")

    def invite(name):
        return "join " + world.ask("acme", f"invite {name} --writer")["invite"]

    join = f"{invite('web')} --listen {address()} --set outbox=true"
    world.ask("web", join)
    assert Home(Path("web")).settings().outbox
    unchanged(world, "web", join)
    world.fails("web", invite("db"), 1, "differs in: name")
    world.fails("bell", invite("bell-1"), 1, "differs in: org")

    world.up("web")
    world.settle()
    world.ask("acme", "revoke web --yes --wait 1")
    eventually(lambda: world.ask("web", "status")["node"]["is_revoked"], "web knows")
    world.fails("web", join, 1, "was revoked")


def test_a_standby_that_joins_again_changes_only_a_new_setting(world):
    world.start()
    invite = world.ask("acme", "invite spare --standby")["invite"]
    world.ask("spare", f"join {invite} --listen {address()}")
    unchanged(world, "spare", f"join {invite}")
    assert world.ask("spare", f"join {invite} --set outbox=true")["changed"]


def test_settings_need_no_edit_and_a_running_node_must_have_them(world, monkeypatch):
    for setting, problem in (("htp=x", "unknown setting"), ("http", "name and value")):
        world.fails("acme", f"init --set {setting}", 2, problem)
    world.fails("acme", "init --set http=nonsense", 2, "not host:port")
    assert not Path("acme").exists()
    world.start("--if-missing --set outbox=true --set http_hosts=a.example,b.example")
    assert world.nodes["acme"].settings.http_hosts == ("a.example", "b.example")
    written = Path("acme/config.toml").read_text()
    unchanged(world, "acme", "init --if-missing --set outbox=true --up")
    unchanged(world, "acme", "up --detach")
    world.fails("acme", f"up --detach --http {address()}", 5, "other settings: http")
    world.fails("acme", "up --detach --set outbox=false", 5, "other settings: outbox")
    world.fails("acme", "up --detach --set http=0.0.0.0:7480", 2, "needs TLS")
    assert Path("acme/config.toml").read_text() == written
    Path("acme/config.toml").write_text(written.replace("b.example", "c.example"))
    world.fails("acme", "up --detach", 5, "other settings: http_hosts")
    with monkeypatch.context() as patch:
        patch.setattr(builds, "outdated", lambda _: builds.Build(7, 1, 1, for_mcp=False))
        world.fails("acme", "up --detach", 5, "another release")

    started, listen = [], address()
    monkeypatch.setattr(up, "run", lambda s, *_: started.append(Home(s.home).settings()))
    world.ask("acme", "invite web --writer -o web.invite")
    for _ in range(2):
        done = world.type("web", f"up --join web.invite --listen {listen} --set http=127.0.0.1:1")
        assert done.exit_code == 0, done.output
    assert [(f"{x.listen}:{x.udp_port}", x.http) for x in started] == [(listen, "127.0.0.1:1")] * 2


def test_the_same_voters_add_no_entry(world):
    world.start()
    world.ask("acme", "governance enable --voter acme-1 -o enable.charter")
    assert world.ask("acme", "governance apply enable.charter")["changed"]
    eventually(lambda: world.ask("acme", "governance status")["available"], "the log runs")
    target = world.nodes["acme"].governance.status().target
    for line in (
        "apply enable.charter",
        "enable --voter acme-1 -o enable.charter",
        "voters --voter acme/acme-1 --faults 0",
    ):
        unchanged(world, "acme", f"governance {line}")
    assert world.nodes["acme"].governance.status().target == target
    world.fails("acme", "governance enable --issuer acme", 1, "already enabled")
    assert world.ask("acme", "governance voters --issuer acme")["changed"]
    unchanged(world, "acme", "governance voters --issuer acme")


def test_an_existing_agent_passes_only_with_the_same_rights_and_key(world):
    world.start()
    issue = "agent issue ada --allow acme/a=recall --allow acme/b=remember"
    assert world.ask("acme", f"{issue} --if-missing")["changed"]
    unchanged(world, "acme", f"{issue} --if-missing")
    world.fails("acme", issue, 1, "already exists")
    world.fails("acme", "agent issue ada --allow acme/a=recall --if-missing", 1, "other rights")

    own, other = (world.ask("-", f"agent keygen {name}")["public_key"] for name in "ab")
    world.fails("acme", f"{issue} --public-key {own} --if-missing", 1, "another key")
    world.ask("acme", f"agent issue bo --public-key {own}")
    unchanged(world, "acme", f"agent issue bo --public-key {own} --if-missing")
    for key in ("", f"--public-key {other}"):
        world.fails("acme", f"agent issue bo {key} --if-missing", 1, "another key")

    world.ask("acme", "revoke ada --yes --wait 1")
    world.fails("acme", f"{issue} --if-missing", 1, "was revoked")
