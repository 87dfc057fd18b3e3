"""Uses the features of a real home, and then finds nothing in it that is not declared.

Each seed of the scenario `life-cycle` checks the same after the features that need several nodes.
"""

import json
import shutil
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from hive import Refused, connect
from hive.node.inventory.files import undeclared_files
from hive.node.inventory.stored import undeclared_in
from hive.store.lmdb.store import LmdbStore
from hive.testbed.loopback import free_addresses
from tests.cli.start.test_moving import company, invited  # noqa: F401 (a fixture)
from tests.compatibility.host_states import MESSAGES, Person
from tests.compatibility.key_states import _coordinate
from tests.compatibility.outbox_states import succeeds
from tests.support.cli.shell import Laptop
from tests.support.hosts.repositories import repository

pytestmark = pytest.mark.slow
APPROVAL = '[approval]\napprovers = ["home"]\nactions = ["link"]'


def use_operations(hive, http):
    place = {"namespace": "home/jobs"}
    _coordinate(hive, place, f"audit_reads = true\n{APPROVAL}")
    succeeds(hive.claim, "task", **place)
    hive.update(hive.remember("job", key="k", ttl_s=3_600, **place)["id"], tags=["open"])
    with pytest.raises(Refused, match="pending action"):
        hive.link(subject="pump", relation="in", object="hall", **place)
    hive.entity_register(name="Pump", aliases=["P7"])
    hive.recall("job")
    hive.agent_issue(name="scribe")
    hive.call("invite", name="second", writer=True)
    hive.call("org_invite", name="bell")
    headers = {"Idempotency-Key": "one", "Content-Type": "application/json"}
    headers["Authorization"] = f"Bearer {hive.token_create(agent='scribe')['token']}"
    request = Request(f"http://{http}/v1/remember", json.dumps({"text": "note"}).encode(), headers)
    build_opener(ProxyHandler({})).open(request, timeout=60).close()
    hive.call("revoke", name="scribe")
    hive.subject_certificate(case=hive.subject_erase(term="Anna Schmidt")["case"])
    hive.doctor()


def use_a_host(person):
    repository(person.folder / "shop")
    person.install("codex", "--capture")
    person.hook("codex", "shop", "SessionStart", session_id="first", source="startup")
    person.capture("shop", MESSAGES)


def undeclared(home):
    with LmdbStore(home / "store") as store:
        return [*undeclared_files(home), *undeclared_in(store)]


def test_everything_in_a_used_restored_and_moved_home_is_declared(company, tmp_path):  # noqa: F811
    person, (http,) = Person(tmp_path), free_addresses(1)
    home, laptop = person.home, Laptop(person.home)
    (note := tmp_path / "Anna Schmidt.md").write_text("Has diabetes.\n")
    laptop.ask("init", "--listen", "127.0.0.1:0")
    laptop.ask("up", "--detach", "--http", http)
    try:
        laptop.ask("import", str(note))
        laptop.ask("backup", str(tmp_path / "monday"))
        use_a_host(person)
        with connect(home) as hive:
            use_operations(hive, http)
        assert undeclared_files(home) == []
    finally:
        laptop.ask("down")
    assert undeclared(home) == []

    assert "Writes that await approval" in laptop.type("restore", str(tmp_path / "monday")).stderr
    assert len(laptop.ask("subject", "cases")["cases"]) == 1
    assert undeclared(home) == []

    (lifted := tmp_path / "lifted.toml").write_text('namespace = "home/jobs"\n')
    laptop.ask("confirm-revocations", "--yes")
    laptop.ask("policy", "propose", str(lifted), "--approve")  # a writer could not move its rules
    shutil.rmtree(home / "store.before-1")  # a move refuses while the restore's copy remains
    (home / "mine.txt").write_text("the user's")
    moved = laptop.type(*invited(company)[0], "--yes")
    assert moved.exit_code == 0, moved.stderr
    assert "These are dropped:\n  Subject cases" in moved.stderr
    assert undeclared(home) == ["mine.txt"]
    assert not (home / "claims.jsonl").exists()
