"""`hive join --move` into a company whose node runs in this process."""

import itertools
import json
import shutil
from dataclasses import replace
from inspect import iscoroutinefunction

import pytest
import trio

from hive.api.calls.call import Call
from hive.client.client import Client, connect
from hive.client.embedded import Embedded
from hive.errors import NotFound, StoreError
from hive.moving import copying, switch, transfer
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.home import Home, initialise
from hive.node.issuer import enrolment
from hive.server.mcp.tools import full_namespace
from tests.compatibility.release import RELEASES
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import eventually

pytestmark = pytest.mark.slow

FORGOTTEN, SECRET = "The forgotten zebra password.", "The marmot lives in room nine."
NUMBERS = itertools.count(1)


@pytest.fixture
def company(tmp_path):
    home = Home(tmp_path / "acme")
    initialise(home.path, name="acme-1", org_name="acme", listen="127.0.0.1:0")
    with Client(Embedded(home, None, online=home.settings())) as client:
        yield client


def invited(company, **options):
    """The arguments of a move with a new invite, and the default destination."""
    name = f"ann{next(NUMBERS)}"
    invite = company.call("invite", name=name, writer=True, **options)["invite"]
    return ("join", invite, "--move", "--listen", "127.0.0.1:0"), f"acme/{name}"


def holds(folder, text):
    return any(text.encode() in each.read_bytes() for each in folder.rglob("*") if each.is_file())


def texts(client, **filters):
    return sorted(each["text"] for each in client.call("list", count=100, **filters)["memories"])


def advance_clock(monkeypatch, seconds):
    read = clocks.read

    def later():
        now = read()
        return replace(now, wall_us=now.wall_us + seconds * 1_000_000)

    monkeypatch.setattr(clocks, "read", later)


def personal_home(folder):
    person = Laptop(folder)
    initialise(folder, listen="127.0.0.1:0")
    person.ask("remember", f"I am {folder.name}", "--key", "name")
    return person


def test_a_sole_root_holder_follows_its_writer_to_the_organisations_namespaces(tmp_path):
    founder, writer = Laptop(tmp_path / "founder"), Laptop(tmp_path / "writer")
    initialise(founder.home, name="acme-1", org_name="acme", listen="127.0.0.1:0")

    def online(person):
        home = Home(person.home)
        return Client(Embedded(home, None, online=home.settings()))

    with online(founder) as first:
        first.call("remember", text="both have it", namespace="acme/notes")
        invite = first.call("invite", name="acme-2", writer=True)["invite"]
        writer.ask("join", invite, "--listen", "127.0.0.1:0")
        with online(writer) as second:
            eventually(lambda: texts(second) == ["both have it"], "the writer has the memory")
    founder.ask("remember", "only the founder has it", "-n", "acme/notes")
    writer.ask("init", "--move", "--yes", "--listen", "127.0.0.1:0")
    with online(writer) as moved:
        command, _ = invited(moved)
        assert founder.ask(*command, "--yes")["into"] == "acme"
    with connect(founder.home) as followed:
        assert texts(followed, prefix="acme/notes") == ["both have it", "only the founder has it"]
        assert len(texts(followed)) == 2


def test_homes_that_move_with_one_invite_or_name_stay_apart(company, tmp_path):
    ann, bob, cat = (personal_home(tmp_path / name) for name in ("ann", "bob", "cat"))
    command, _ = invited(company, uses=5)
    places = [person.ask(*command, "--yes")["into"] for person in (ann, bob)]
    assert places[0] != places[1]

    namesake = company.call("invite", name=places[0].partition("/")[2], writer=True)["invite"]
    command = "join", namesake, *command[2:], "--yes"
    assert "may be another person's" in cat.type(*command).stderr
    assert cat.ask(*command, "--into", "acme/cat")["into"] == "acme/cat"
    for person in (ann, bob, cat):
        with connect(person.home) as client:
            assert client.call("get", key="name")["text"] == f"I am {person.home.name}"


def test_a_move_keeps_the_difference_between_default_and_full_rights(company, laptop):
    def actions(name):
        grants = laptop.ask("capabilities", "--agent", name)["grants"]
        return {grant["prefix"]: set(grant["actions"]) for grant in grants}

    laptop.ask("agent", "issue", "bot")
    laptop.ask(*invited(company)[0], "--yes")
    full, default = actions("me"), actions("bot")
    assert full.keys() == default.keys() == {"acme", "commons"}
    assert full["acme"] - default["acme"] == {"forget_any", "issue_agent"}


def test_a_derived_default_namespace_follows_a_move(company, laptop):
    rights = "--allow", "home/crm=remember", "--allow", "home/scratch=remember"
    laptop.ask("agent", "issue", "bot", *rights)
    laptop.ask("agent", "set-namespace", "bot", "home/scratch")
    laptop.ask(*invited(company)[0], "--yes")
    home = Home(laptop.home)
    with Client(Embedded(home, None, online=home.settings())) as new:
        eventually(lambda: new.call("status")["freshness"]["is_fresh"], "the node is fresh")
        written = new.call("remember", text="moved", agent="bot")
    assert written["namespace"].endswith("/home/scratch")


def test_a_move_does_not_default_to_namespaces_in_use(company, tmp_path):
    command, into = invited(company)
    company.call("remember", text="I was here first", key="name", namespace=f"{into}/home")
    ann = personal_home(tmp_path / "ann")
    assert "it has memories" in ann.type(*command, "--yes").stderr
    assert ann.ask(*command, "--yes", "--into", into)["into"] == into


def test_everything_moves_and_keeps_its_old_names(company, laptop, tmp_path):
    (notes := tmp_path / "notes").mkdir()
    (notes / "kept.txt").write_text("An imported note about herons.\n")
    (notes / "gone.txt").write_text("An imported note about okapis.\n")
    laptop.ask("import", str(notes))
    with connect(laptop.home) as old:
        federation = Home(laptop.home).settings().federation
        old.call("forget_matching", contains="okapis")
        grant = {"prefix": "home/work", "actions": ["remember", "recall", "forget_own"]}
        old.call("agent_issue", name="scribe", capabilities=[grant])
        token = old.call("token_create", agent="scribe")["token"]
        first = old.call("remember", text="Ann lives in Bonn.", tags=["ann"])["id"]
        second = old.call("update", id=first, text="Ann lives in Kiel.")["id"]
        work = old.call("remember", text="Standup at ten.", namespace="home/work", agent="scribe")
        child = old.call("remember", text=SECRET, parents=[first, work["id"]], namespace="commons")
        keyed = old.call("remember", text="dark", key="theme", ttl_s=86_400)["id"]
        link = old.call("link", subject=first, relation="explains", object=keyed)["id"]
        job = old.call("link", subject="Ann", relation="works_at", object="Bell")["id"]
        old.call("kg_invalidate", id=job)
        old.call("entity_register", name="Ann", aliases=["Annie"])
        old.call("forget", ids=[old.call("remember", text=FORGOTTEN)["id"]])
        before = {id: old.call("get", id=id) for id in (first, work["id"], keyed)}
        jobs = old.call("kg_query", entity="Annie", include_invalidated=True)["links"]
        listed = texts(old)
    command, into = invited(company)

    planned = laptop.type(*command, "--dry-run")
    assert "Who can read them: the operator of every node of acme" in planned.stderr
    assert "confirmation is required" in laptop.type(*command).stderr
    assert not (laptop.home / "move.partial").exists()
    assert laptop.ask(*command, "--yes")["into"] == into
    assert "complete" in laptop.type(*command, "--yes").stdout
    assert not holds(laptop.home, FORGOTTEN)
    assert laptop.ask("import", str(notes))["imported"] == 0

    home = Home(laptop.home)
    with Client(Embedded(home, None, online=home.settings())) as new:
        assert texts(new, prefix=into) == listed
        for id, was in before.items():
            now = new.call("get", id=id)
            assert now["namespace"] == f"{into}/{was['namespace']}"
            for field in ("text", "tags", "key", "created_at_ms", "expires_at_ms", "author_name"):
                assert now.get(field) == was.get(field)
        copy = {id: new.call("show", id=id)["id"] for id in (first, second, work["id"], keyed)}
        versions = new.call("history", id=first)["memories"]
        assert [each["id"] for each in versions] == [copy[second], copy[first]]
        assert new.call("show", id=child["id"])["parents"] == [copy[first], copy[work["id"]]]
        ends = new.call("show", id=link)["body"]
        assert (ends["subject"], ends["object"]) == (copy[first], copy[keyed])
        again = {"subject": first, "relation": "explains", "object": keyed}
        assert new.call("link_many", links=[again])["skipped"] == 1
        moved = new.call("kg_query", entity="Annie", include_invalidated=True)["links"]
        assert [x["valid_until"] for x in moved] == [x["valid_until"] for x in jobs] != []
        assert new.call("get", key="theme", namespace="home")["text"] == "dark"
        assert texts(new, prefix="home/work") == ["Standup at ten."]
        eventually(lambda: new.call("status")["freshness"]["is_fresh"], "the node is fresh")
        newest = new.call("update", id=first, text="Ann lives in Ulm.")["id"]
        assert new.call("get", id=second)["id"] == newest
        assert new.call("get", id=first)["created_at_ms"] > before[first]["created_at_ms"]
        new.call("forget", ids=[child["id"]])
        new.call("wait_durable", ids=[newest], durability="quorum:2", timeout_s=120)
    assert company.call("get", id=first)["text"] == "Ann lives in Ulm."
    with connect(laptop.home, token=token) as scribe:
        assert texts(scribe) == ["Standup at ten."]

    laptop.ask("compact")
    assert not holds(laptop.home, SECRET)
    laptop.ask("export", "--originals", "-o", bundle := str(tmp_path / "originals.bundle"))
    report = laptop.type("verify", bundle, "--root", federation, "--json")
    assert report.exit_code == 0
    verdicts = {each["id"]: each["verdict"] for each in json.loads(report.stdout)["deltas"]}
    assert verdicts.pop(child["id"]) == "missing"
    assert sorted(verdicts.values()) == ["forgotten"] * 2 + ["valid"] * 11
    one = laptop.ask("export", "--originals", first, "-o", str(tmp_path / "one.bundle"))
    assert one["parts"][0]["count"] == 1
    laptop.ask("backup", str(tmp_path / "monday"))
    Laptop(tmp_path / "restored").ask("restore", str(tmp_path / "monday"))
    assert len(Home(tmp_path / "restored").originals) == 1


def fail_once(monkeypatch, owner, name, *, after_calls=0):
    """Lets the call run, then fails as a full disk would."""
    real, calls = getattr(owner, name), itertools.count()

    def fail():
        if next(calls) == after_calls:
            raise StoreError("injected", hint="go on")

    def failing(*arguments, **options):
        result = real(*arguments, **options)
        fail()
        return result

    async def failing_later(*arguments, **options):
        result = await real(*arguments, **options)
        fail()
        return result

    monkeypatch.setattr(owner, name, failing_later if iscoroutinefunction(real) else failing)


def test_a_move_interrupted_at_every_stage_ends_without_duplicates(company, laptop, monkeypatch):
    with connect(laptop.home) as old:
        old.call("agent_issue", name="scribe")
        regretted = old.call("remember", text=FORGOTTEN)["id"]
        kept = old.call("remember", text="one")["id"]
        old.call("update", id=kept, text="two")
        old.call("remember", text="other", namespace="home/x", agent="scribe")
    command, into = invited(company)
    stages = [
        (enrolment, "_opened", 0),
        (enrolment, "settle", 0),
        (transfer, "issue_agent", 0),
        (Call, "write", 1),
        (transfer, "_keep_originals", 0),
    ]
    for owner, name, after_calls in stages:
        with monkeypatch.context() as patch:
            fail_once(patch, owner, name, after_calls=after_calls)
            failed = laptop.type(*command, "--yes")
        assert "injected" in failed.stderr, name
        assert "Nothing is lost" in failed.stderr
        assert laptop.ask("show", kept)["namespace"] == "home"
    assert "begun a move into" in laptop.type(*command, "--yes", "--into", "acme/b").stderr
    with connect(laptop.home) as old:
        old.call("forget", ids=[regretted])
        old.call("update", id=kept, text="three")

    for _ in range(20):  # one more rename of the switch succeeds each time
        with monkeypatch.context() as patch:
            fail_once(patch, switch, "rename_durably")
            if laptop.type(*command, "--yes").exit_code == 0:
                break
        if not Home(laptop.home).exists:
            assert "was interrupted" in laptop.type("status").stderr
            assert "was interrupted" in laptop.type("init").stderr
    assert not (laptop.home / "move.partial").exists()
    with connect(laptop.home) as new:
        assert texts(new, prefix=into) == ["other", "three"]
        assert len(new.call("history", id=kept)["memories"]) == 3
        assert len(new.call("log", namespace=into)["entries"]) == 6  # five reissued, one forget
        assert new.call("show", id=regretted)["state"] == "forgotten"


def test_expired_text_is_not_revived_and_a_renewed_memory_keeps_its_first_id(
    request, laptop, monkeypatch
):
    with monkeypatch.context() as past:
        advance_clock(past, -3_600)
        shutil.rmtree(laptop.home)
        laptop.ask("init")
        with connect(laptop.home) as old:
            renewed = old.call("remember", text=SECRET, ttl_s=600)["id"]
            old.call("update", id=renewed, text="renewed", expires_at_ms=0)
            ended = old.call("remember", text=FORGOTTEN)["id"]
            old.call("update", id=ended, text="short-lived", ttl_s=600)
    command, into = invited(request.getfixturevalue("company"))  # it must not see the old time
    laptop.ask(*command, "--yes")
    assert not any(holds(laptop.home, text) for text in (SECRET, FORGOTTEN, "short-lived"))
    with connect(laptop.home) as new:
        assert texts(new, prefix=into) == [new.call("get", id=renewed)["text"]] == ["renewed"]
        with pytest.raises(NotFound):
            new.call("get", id=ended)

        async def call(verb, arguments):
            return await trio.to_thread.run_sync(lambda: new.call(verb, **arguments)), None

        for name, meant in (("home", "home"), ("project", "home/project"), ("acme", "home/acme")):
            found = trio.run(full_namespace, call, name)
            assert new.call("destination", namespace=found)["namespace"] == f"{into}/{meant}"
        assert new.call("destination", namespace="commons")["namespace"] == "commons"


def test_a_move_that_would_share_or_lose_memories_is_refused(company, laptop):
    laptop.ask("remember", "deep", "-n", "home/a/b/c/d/e/f")
    command, _ = invited(company)
    grant = {"prefix": "acme", "actions": ["recall"]}
    reader, _ = invited(company, capabilities=[grant])
    for arguments, reason in (
        ((*command, "--into", "commons/ann"), "other organisations can read"),
        ((*command, "--into", "bell"), "the invite gives less"),
        (command, "more than 8 segments"),
        (reader, "the invite gives less"),
    ):
        assert reason in laptop.type(*arguments, "--yes").stderr
    assert "add --move" in laptop.type(*command[:2]).stderr
    assert not (laptop.home / "move.partial").exists()


def test_a_home_becomes_an_organisation_and_nothing_moves_to_what_it_shares(
    company, laptop, tmp_path
):
    id = laptop.ask("remember", SECRET, "-n", "commons")["id"]
    invite = company.call("org_invite", name="ann", shared=["acme/joint"])["invite"]
    command = ("join", invite, "--move", "--yes", "--listen", "127.0.0.1:0", "--no-wait")
    fingerprint = laptop.ask(*command)["fingerprint"]
    assert laptop.ask("show", id)["namespace"] == "commons"
    company.call("org_approve", name="ann", fingerprint=fingerprint)
    assert laptop.ask(*command)["into"] == "ann"
    assert laptop.ask("show", id)["namespace"] == "ann/commons"
    with connect(laptop.home) as moved:
        assert not moved.call("move_survey")["is_personal"]

    other = Laptop(tmp_path / "other")
    other.ask("init")
    other.ask("remember", SECRET)
    refused = other.type(*invited(company)[0], "--yes", "--into", "acme/joint/bob")
    assert "other organisations can read" in refused.stderr
    assert texts(company) == []


def test_a_move_names_the_shared_namespace_that_its_alias_hides(company, tmp_path):
    laptop = Laptop(tmp_path / "namesake")
    laptop.ask("init", "--org", "acme")
    laptop.ask("remember", SECRET, "-n", "acme/shop")
    invite = company.call("org_invite", name="cy", shared=["acme/shop"])["invite"]
    said = " ".join(laptop.type("join", invite, "--move", "--dry-run").output.split())
    assert "acme/shop means your own cy/acme/shop, and not the shared namespace acme/shop" in said
    assert 'add "acme/shop=acme/shop" to `namespace_aliases`' in said


def test_a_move_is_refused_up_front_if_a_policy_would_block_any_write(company, laptop):
    laptop.ask("remember", "first")
    laptop.ask("remember", SECRET, "-n", "home/hr")
    for source in (
        'namespace = "acme/reviewed/home/hr"\n'
        '[approval]\napprovers = ["acme"]\nactions = ["write"]',
        'namespace = "acme/hidden"\nrules = \'\'\'@id("none")\n'
        "forbid (principal, action == Hive::Action::\"recall\", resource);'''",
        'namespace = "acme/audited"\naudit_reads = true',
    ):
        company.call("policy_propose", source=source, approve=True)
    command, _ = invited(company)
    for into, reason in (("acme/reviewed", "needs approval"), ("acme/hidden", "rule none")):
        assert reason in laptop.type(*command, "--yes", "--into", into).stderr
    assert texts(company) == []
    assert company.call("policy_pending")["actions"] == []
    assert laptop.ask(*command, "--yes", "--into", "acme/audited")["entries"] == {"memory": 2}


def test_a_move_is_refused_where_a_policy_lets_a_partner_read(company, laptop, tmp_path):
    company.call("policy_propose", source='namespace = "acme/other"', approve=True)
    partner = Laptop(tmp_path / "bell")
    join = "join", company.call("org_invite", name="bell")["invite"], "--no-wait"
    fingerprint = partner.ask(*join, "--listen", "127.0.0.1:0")["fingerprint"]
    company.call("org_approve", name="bell", fingerprint=fingerprint)
    command, into = invited(company)
    source = f'namespace = "{into}/home"\nreaders = ["bell"]'
    company.call("policy_propose", source=source, approve=True)
    laptop.ask("remember", SECRET)
    assert "other organisations can read" in laptop.type(*command, "--yes").stderr
    assert texts(company) == []


def test_a_move_is_refused_if_retention_would_erase_a_moved_memory(request, laptop, monkeypatch):
    with monkeypatch.context() as past:
        advance_clock(past, -3 * 86_400)
        shutil.rmtree(laptop.home)
        laptop.ask("init")
        id = laptop.ask("remember", SECRET)["id"]
    command, _ = invited(request.getfixturevalue("company"))
    rules = NodeConfig.rules

    def with_retention(settings):  # as the company's policy would set it
        return rules(replace(settings, retention=("acme=1",)))

    monkeypatch.setattr(NodeConfig, "rules", with_retention)
    monkeypatch.setattr(NodeConfig, "__post_init__", lambda self: None)
    assert "older than the retention period" in laptop.type(*command, "--yes").stderr
    assert laptop.ask("show", id)["body"]["text"] == SECRET


RELEASED_HOME = """
import sys
from hive.client.client import connect
from hive.node.home import initialise

initialise(sys.argv[1])
with connect(sys.argv[1]) as hive:
    print(hive.call("remember", text="From a release.")["id"])
"""


@pytest.mark.parametrize("release", list(RELEASES), indirect=True)
def test_a_home_of_a_release_moves(release, company, tmp_path):
    laptop = Laptop(tmp_path / "home")
    id = release.python("-c", RELEASED_HOME, laptop.home).strip()
    command, into = invited(company)
    laptop.ask(*command, "--yes")
    assert laptop.ask("show", id)["namespace"] == f"{into}/home"
    laptop.ask("export", "--originals", "-o", bundle := str(tmp_path / "originals.bundle"))
    assert laptop.ask("verify", bundle)["totals"] == {"valid": 1}


def test_a_move_is_refused_before_its_first_batch_if_a_later_one_has_a_credential(company, laptop):
    with connect(laptop.home) as old:
        old.remember_many([{"text": f"note {n}"} for n in range(copying.BATCH_COUNT + 1)])
        id = old.remember("my token is ghp_" + "a1B2c3" * 6)["id"]
    command, into = invited(company)
    source = f'namespace = "{into}"\nrefuse_credentials = true'
    company.call("policy_propose", source=source, approve=True)
    assert id[:12] in laptop.type(*command, "--yes").stderr
    assert texts(company) == []
    laptop.ask("forget", id)
    assert laptop.ask(*command, "--yes")["entries"] == {"memory": copying.BATCH_COUNT + 1}


def test_a_move_cannot_set_an_expiry_that_the_policy_forbids(company, laptop):
    laptop.ask("remember", "first")
    laptop.ask("remember", SECRET, "--ttl", "3600")
    command, into = invited(company)
    source = f'namespace = "{into}"\n[approval]\napprovers = ["acme"]\nactions = ["forget"]'
    company.call("policy_propose", source=source, approve=True)
    assert "cannot have an expiry" in laptop.type(*command, "--yes").stderr
    assert texts(company) == []


def test_a_move_keeps_the_old_home_until_the_reissued_deltas_are_durable(
    company, laptop, monkeypatch
):
    laptop.ask("remember", SECRET)
    command, into = invited(company)
    source = f'namespace = "{into}"\ndurability = "quorum:2"'
    company.call("policy_propose", source=source, approve=True)
    with monkeypatch.context() as impatient:
        impatient.setattr(copying, "DURABLE_WAIT_S", 0)
        assert "not yet durable" in laptop.type(*command, "--yes").stderr
    with connect(laptop.home) as old:
        assert [each["namespace"] for each in old.memories()] == ["home"]
    laptop.ask(*command, "--yes")
    assert texts(company) == [SECRET]
