"""`hive mcp share` and `hive mcp off` among real nodes."""

import json

import pytest

from tests.support.hosts.people import FINGERPRINT, Person, eventually, texts_on_disk

pytestmark = pytest.mark.integration

SHIP, REDIS = "Deploy to staging with make ship", "The checkout test needs Redis running"


@pytest.fixture
def person(tmp_path, forked_nodes):
    made = []

    def make(name):
        made.append(Person(tmp_path / name))
        return made[-1]

    yield make
    for each in made:
        each.type("down")


def test_two_people_share_two_projects_and_stop(person):
    ann, bob = person("ann"), person("bob")
    ship = ann.store("shop", SHIP)
    bob.store("shop", REDIS, key="redis", tags=["ci"], ttl_s=86_400)
    bob.store("shop", "An imported chat of bob", kind="message")
    for each in (ann, bob):
        each.store("shop", f"A habit of {each.name}", namespace="personal")
        each.store("diary", f"The diary of {each.name}")
        each.call("remember", text=f"A topic of {each.name}", namespace="commons")
    bob.mcp("audit", "off")
    invite = ann.invite("shop", "bob", "--as", "ann")
    refused = bob.mcp("diary", "share", invite.stdout, "--yes", fails=True)
    assert "another origin" in refused.stderr
    joined = bob.join("shop", invite, ann)
    assert "shop is shared with ann" in joined.stdout
    assert "cannot be undone" in joined.stderr
    assert not any(each in joined.stderr for each in ("tls_port", "Who can read"))

    assert bob.gets("shop", SHIP).items() >= {"person": "ann", "author": "codex"}.items()
    copied = ann.gets("shop", REDIS)
    assert (copied["org"], copied["author"], copied["tags"]) == ("bob", "codex", ["ci"])
    assert copied["expires"]
    assert set(bob.hook("shop")) >= {SHIP, REDIS, "A habit of bob"}
    assert SHIP in bob.hook("shop", "deploy this to staging")
    assert bob.tool("shop", "recall", query=SHIP)["hits"][0]["person"] == "ann"
    assert set(bob.hook("diary")) == {"The diary of bob", "A habit of bob"}
    assert not bob.hook("audit")
    # The move's alias `home` hides neither the shared namespace nor his own.
    names = [
        bob.call("destination", namespace=x)["namespace"] for x in (copied["namespace"], "home")
    ]
    assert names == [copied["namespace"], "bob/home"]

    bob.store("blog", "Posts are in Markdown")
    second = bob.invite("blog", "ann")
    ann.ask("org", "approve", "home", "--fingerprint", FINGERPRINT.search(second.stderr)[0])
    ann.mcp("blog", "share", second.stdout, "--yes")
    ann.store("blog", "Drafts are not published")
    ann.gets("blog", "Posts are in Markdown"), bob.gets("blog", "Drafts are not published")
    assert SHIP not in ann.hook("blog")

    ann.mcp("shop", "share", "--undo")
    assert "Kept by ann" in bob.mcp("shop", "share", "--undo").stderr
    assert set(ann.hook("shop")) == {SHIP, "A habit of ann"}
    assert {SHIP, REDIS} & set(bob.hook("shop")) == {REDIS}
    ann.tool("shop", "update", id=ship, content="A later note of ann")
    assert set(ann.hook("shop")) == {"A later note of ann", "A habit of ann"}
    assert "no longer shared" in ann.tool("shop", "dispute", id=copied["id"], because="It is not")
    ann.tool("shop", "store", content="A later note of ann, too", namespace=copied["namespace"])
    assert "A later note of ann, too" in ann.hook("shop")
    for each, other in ((ann, bob), (bob, ann)):
        each.store("shop", f"A later note of {each.name}")
        each.store("blog", last := f"The last post of {each.name}")
        other.gets("blog", last)
        kinds = "A habit", "The diary", "A topic", "A later note", "An imported chat"
        private = [f"{kind} of {each.name}" for kind in kinds]
        assert texts_on_disk(other.home, [*private, last]) == [last]

    bob.mcp("shop", "share", "--namespace", copied["namespace"], "--yes")
    listed = bob.call("list", prefix=copied["namespace"])["memories"]
    assert sorted(each["text"] for each in listed) == ["A later note of bob", SHIP, REDIS]


def test_nothing_is_shared_unasked_and_a_repository_can_be_turned_off(person):
    ann = person("ann")
    ann.store("shop", SHIP), ann.store("shop", "A chat message", kind="message")
    ann.store("blog", REDIS, namespace="personal")
    before = ann.mcp("shop", "share").stdout, (ann.home / "config.toml").read_text()
    words = "share", "bob", "--as", "ann", "--listen", ann.address
    assert "bob will receive" in ann.mcp("shop", *words, "--dry-run").stderr
    for given, problem in (
        (words, "confirmation is required"),
        (("share", "hive:project:AAAA"), "truncated or altered"),
        (("share", "home"), "your own organisation"),
        (("share", ""), "give a name"),
        (("share", "-n", "home", "--yes"), "for personal memories"),
        (("share", "-n", "home/conversations/x", "--yes"), "for personal memories"),
        (("share", "-n", "bell/shop", "--yes"), "not shared with your organisation"),
    ):
        assert problem in ann.mcp("shop", *given, fails=True).stderr
    assert (ann.mcp("shop", "share").stdout, (ann.home / "config.toml").read_text()) == before

    invite = ann.mcp("shop", *words, "--yes").stdout.strip()
    assert "`coordinated = true`" in ann.mcp("shop", "share", "--dry-run").stdout
    assert "coordinated" not in ann.mcp("shop", "share").stdout
    assert "hive mcp share" in ann.type("join", invite).stderr
    assert "send it to bob" in ann.mcp("shop", "share", invite, fails=True).stderr
    assert "replaces the earlier invite" in ann.mcp("blog", *words, "--dry-run").stderr
    offered = ann.call("list", prefix=ann.gets("shop", SHIP)["namespace"])["memories"]
    assert [each["text"] for each in offered] == [SHIP]
    assert "for bob is cancelled" in ann.mcp("shop", "share", "--undo").stderr
    assert not ann.call("org_requests")["requests"]
    assert "personal memories, captured conversations" in ann.type("invite", "desktop").stderr

    ann.mcp("shop", "off")
    assert (ann.hook("shop"), list(ann.hook("blog"))) == ({}, [REDIS])
    assert "turned off" in ann.tool("shop", "recall", query=SHIP)
    transcript = ann.home.parent / "talk.jsonl"
    for name, count in (("shop", 0), ("blog", 1)):
        message = {"role": "user", "content": f"Hi from {name}"}
        transcript.write_text(json.dumps({"type": "user", "sessionId": name, "message": message}))
        ann.mcp(name, "hook", "--project=.", f"--transcript={transcript}")
        assert len(ann.call("list", prefix="home/conversations")["memories"]) == count
    ann.mcp("shop", "off", "--undo")
    assert SHIP in ann.hook("shop")


@pytest.mark.release
def test_a_team_grows_and_works_while_the_founder_is_away(person):
    ann, bob, cora = map(person, ("ann", "bob", "cora"))
    ann.store("shop", SHIP)
    bob.join("shop", ann.invite("shop", "bob", "--as", "ann"), ann)
    foreign = cora.invite("shop", "bob", "--as", "cora").stdout
    assert "`hive mcp share cora`" in bob.mcp("shop", "share", foreign, fails=True).stderr
    cora.join("shop", bob.invite("shop", "cora"), ann)
    assert cora.gets("shop", SHIP)["person"] == "ann"
    bob.mcp("blog", "share", ann.invite("blog", "bob").stdout, "--yes")
    bob.store("blog", post := "Posts are in Markdown")
    ann.gets("blog", post)

    ann.ask("down")
    cora.ask("down")
    eventually(lambda: not bob.call("status")["freshness"]["is_fresh"])
    assert bob.tool("shop", "store", content=REDIS)["queued"]
    assert {SHIP, REDIS} <= set(bob.hook("shop"))
    shared = bob.gets("shop", SHIP)["namespace"]
    bob.mcp("shop", "share", "--undo")
    assert set(bob.hook("shop")) == {REDIS}
    bob.mcp("shop", "share", "-n", shared, "--yes")

    cora.ask("up", "--detach")
    cora.gets("shop", REDIS)
    cora.store("shop", later := "Invoices are numbered by year")
    bob.gets("shop", later)
    assert not texts_on_disk(cora.home, [post])
