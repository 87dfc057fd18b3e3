"""Neither a partner's offer nor an expulsion takes a person's own memory or names."""

import json

import pytest

from hive import connect
from hive.node import config
from hive.node.home import Home
from hive.node.projects.repositories import repository_of
from tests.support.hosts.people import Person, eventually, texts_on_disk


@pytest.fixture
def colleagues(tmp_path, forked_nodes):
    people = [Person(tmp_path / name) for name in ("ann", "bob")]
    yield people
    for person in people:
        person.type("down")


def test_an_offer_does_not_take_over_a_private_name(colleagues):
    ann, bob = colleagues
    notes = repository_of(str(ann.clone("notes"))).as_argument()
    name = ann.call("project_invite", repository=notes, name="bob", dry_run=True)["namespace"]
    bob.call("remember", text="My diary", namespace=name)
    bob.join("shop", ann.invite("shop", "bob", "--as", "ann"), ann)
    ann.store("notes", "A note of ann")
    offer = ann.invite("notes", "bob")
    eventually(lambda: "A note of ann" in str(bob.call("list")))

    for typed in (name, f"{name}/unused", "home"):
        assert bob.call("destination", namespace=typed)["namespace"] == f"bob/{typed}"
    bob.ask("agent", "issue", "diary", "--allow", f"{name}=remember,recall")
    with connect(bob.home, agent="diary") as client:
        client.call("remember", text="My salary")
        listed = client.call("list", prefix=name)["memories"]
    assert {memory["text"] for memory in listed} == {"My diary", "My salary"}

    accept = "fork", "share", offer.stdout.strip(), "--namespace", name, "--yes"
    assert "means your private memories" in bob.mcp(*accept, fails=True).stderr
    aliases = (*Home(bob.home).settings().namespace_aliases, f"{name}={name}")
    config.amend(bob.home / "config.toml", namespace_aliases=aliases)
    bob.type("down")
    bob.mcp(*accept)
    bob.store("fork", "A note of bob")
    ann.gets("notes", "A note of bob")
    assert not texts_on_disk(ann.home, ["My diary", "My salary"])


def test_an_expelled_colleague_keeps_hosts_authors_and_projects(colleagues, tmp_path):
    ann, bob = colleagues
    first = bob.store("shop", "I like tabs", namespace="personal")
    bob.store("shop", "Before sharing")
    bob.join("shop", ann.invite("shop", "bob", "--as", "ann"), ann)
    bob.store("shop", "While sharing")
    ann.gets("shop", "While sharing")
    bob.type("down")
    ann.ask("org", "expel", "bob", "--reason", "compromised", "--wait", "1", "--yes")
    bob.ask("up", "--detach")
    eventually(lambda: bob.call("status").get("departure"))

    bob.store("diary", "After the expulsion")
    said = "We decided to keep the diary in plain text files, because they are easy to search."
    transcript = tmp_path / "talk.jsonl"
    line = {"type": "user", "sessionId": "talk", "message": {"role": "user", "content": said}}
    transcript.write_text(json.dumps(line) + "\n")
    bob.mcp("diary", "hook", "--project", str(bob.clone("diary")), "--transcript", str(transcript))
    in_shop = {"I like tabs", "Before sharing", "While sharing"}
    assert set(bob.hook("shop")) == in_shop
    assert "hive init --move" in bob.type("doctor").output

    bob.ask("init", "--move", "--yes")
    bob.store("shop", "Independent")
    authors = {text: memory["author"] for text, memory in bob.hook("shop").items()}
    assert authors == dict.fromkeys({*in_shop, "Independent"}, "codex")
    assert "After the expulsion" in bob.hook("diary")
    assert said in str(bob.call("list"))
    assert bob.call("get", id=first)["text"] == "I like tabs"
    assert (bob.home / "before-move.1" / "config.toml").exists()
