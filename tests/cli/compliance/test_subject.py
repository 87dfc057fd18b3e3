"""`hive subject`, its certificates, and what `forget --contains` leaves."""

import json
import re

import pytest

from cli.common.session import Session
from hive.api.erasure.certificates import (
    LABEL,
    parse_certificate,
    signed_digest,
    verify_certificate,
)
from hive.client.client import connect
from hive.errors import MalformedFrame, StateError
from hive.node import clocks
from hive.node.home import Home

NAME = "Anna Schmidt"
OTHER_ONLY = {"prefix": "home/other", "actions": ["recall", "forget_own"]}


def problems(content):
    now_ms = clocks.read().wall_us // 1_000
    return verify_certificate(parse_certificate(content.encode()), None, now_ms)["problems"]


def test_forget_by_text_says_what_it_left_and_subject_erase_removes_it(laptop, tmp_path):
    with connect(laptop.home) as hive:
        hive.remember(f"{NAME} ordered a pump")
        hive.update(hive.remember(f"Call {NAME}")["id"], text="Call the customer")
        hive.remember("Likes blue", metadata={"subject": NAME})
        hive.call("link", subject=NAME, relation="works_at", object="Lyon")
        other = hive.remember("Joanna Schmidt is someone else", namespace="home/other")["id"]
        hive.call("agent_issue", name="clerk", capabilities=[OTHER_ONLY])
        seen = hive.call(
            "forget_matching", contains=NAME, agent="clerk", author="clerk", prefix="home/other"
        )
        assert [each["id"] for each in seen["left"]] == [other]
    with connect(laptop.home, agent="clerk") as hive:
        seen = hive.call("forget_matching", contains=NAME, author="clerk", dry_run=True)
        assert [each["id"] for each in seen["left"]] == [other], "only what the agent may read"
    said = laptop.type("forget", "--contains", f"{NAME} ordered", "--yes").stderr
    assert "leaves the text" not in said
    said = laptop.type("forget", "--contains", NAME, "--dry-run").stderr
    assert "earlier versions (1), links (1), metadata (1)" in said

    file = tmp_path / "anna.json"
    assert (
        laptop.ask("subject", "export", NAME, "-o", str(file), "--exclude", other[:12])["count"]
        == 4
    )
    assert json.loads(file.read_text())["entries"][2]["content"]["metadata"] == {"subject": NAME}
    assert file.stat().st_mode & 0o077 == 0
    assert "--yes" in laptop.type("subject", "erase", NAME).stderr
    done = laptop.type("subject", "erase", "-", "--yes", "--exclude", other[:12], stdin=f"{NAME}\n")
    assert "4 forgotten" in done.stderr
    assert [each["id"] for each in laptop.ask("subject", "find", NAME)["entries"]] == [other]


def test_a_broad_or_changed_selection_erases_nothing(laptop):
    with connect(laptop.home) as hive:
        hive.remember_many([{"text": f"order {n}"} for n in range(10)] + [{"text": "Bo"}])
        plan = hive.call("subject_erase", term="order 1", dry_run=True)
        hive.remember("order 11")
        with pytest.raises(StateError, match="changed since the dry run"):
            hive.call("subject_erase", term="order 1", if_selection=plan["selection"])
    for words, message in (
        (("erase", "order", "--yes"), "matches most of home"),
        (("export", "bo", "-o", "-"), "shorter than 4"),
        (("erase", "order 1", "--yes", "--reason", "for ORDER 1"), "contains the term"),
    ):
        refused = laptop.type("subject", *words)
        assert (refused.exit_code, message in refused.stderr) == (2, True)
    done = laptop.ask("subject", "erase", "order", "--yes", "--allow-broad")
    assert [each["outcome"] for each in done["entries"]] == ["forgotten"] * 11


def test_what_cannot_be_erased_is_reported_and_keeps_the_certificate_incomplete(laptop, tmp_path):
    with connect(laptop.home) as hive:
        hive.forget([hive.remember("a note")["id"]], reason=f"asked by {NAME}")
        hive.remember(NAME, namespace="home/anna-schmidt")
        hive.remember(NAME, namespace="home/other")
        hive.call("agent_issue", name="clerk", capabilities=[OTHER_ONLY])
    failed = laptop.type("subject", "erase", NAME, "--yes", "--agent", "clerk")
    assert (failed.exit_code, "forget_any" in failed.stderr) == (1, True)
    done = laptop.ask("subject", "erase", NAME, "--yes")
    assert [each["outcome"] for each in done["entries"]] == ["permanent", "forgotten", "forgotten"]
    assert "anna-schmidt" not in laptop.type("namespaces").stdout
    (case,) = laptop.ask("subject", "cases")["cases"]
    assert (case["entry_count"], case["forgotten_count"]) == (3, 2)
    file = str(tmp_path / "certificate.json")
    assert laptop.type("subject", "certificate", case["id"], "-o", file).exit_code == 1
    checked = laptop.type("verify", file)
    assert (checked.exit_code, "authentic, but the erasure is incomplete" in checked.stderr) == (
        1,
        True,
    )


def test_a_changed_certificate_does_not_verify(laptop, tmp_path):
    with connect(laptop.home) as hive:
        ids = hive.remember_many([{"text": NAME}, {"text": f"{NAME}, again"}])
        case = hive.call("subject_erase", term=NAME)["case"]
        good = hive.call("subject_certificate", case=case)["certificate"]
        status = hive.call("forget_status", id=ids[0])
    assert not problems(json.dumps(good))
    assert not problems(json.dumps(status))
    assert "report was changed" in problems(json.dumps(status | {"id": ids[1]}))[0]
    shortened = json.dumps(good | {"entries": good["entries"][:1]})
    (file := tmp_path / "changed.json").write_text(shortened)
    checked = laptop.type("verify", str(file))
    assert (checked.exit_code, "was changed after it was signed" in checked.stderr) == (1, True)
    assert not verify_certificate(good, bytes(32), good["issued_at_ms"])["is_valid"]

    text = json.dumps(good)
    for damaged in (
        text[:-20],
        text.replace('"case"', '"case": "other", "case"'),
        re.sub(r'"at_ms": \d+', '"at_ms": "now"', text),
        re.sub(r'"at_ms": \d+', '"at_ms": -1', text),
        text.replace(ids[0], "xyz"),
    ):
        with pytest.raises(MalformedFrame, match="the certificate is damaged"):
            assert problems(damaged)

    key = Home(laptop.home).open_keyring(None).signer("node")
    moved = json.loads(text.replace(ids[0], "ab" * 32))  # the issuer itself cannot move a receipt
    moved["signature"] = key.sign(LABEL, signed_digest(moved)).hex()
    (problem,) = problems(json.dumps(moved))
    assert "has an invalid signature" in problem


def test_a_confirmed_forget_names_a_scopes_links_and_reports_what_it_left(laptop, monkeypatch):
    asked = []
    monkeypatch.setattr(Session, "confirm", lambda _, question: asked.append(question))
    with connect(laptop.home) as hive:
        id = hive.remember("Allergic to nuts", scope_id="bo")["id"]
        hive.link("Bo", "avoids", "nuts", scope_id="bo")
        citing = hive.remember("No nuts on Monday", parents=[id])["id"]
    done = laptop.type("forget", "--scope-id", "bo")
    assert "1 memories and versions; 1 links" in asked[0]
    assert citing[:12] in done.stderr
    assert [each["id"] for each in laptop.ask("subject", "find", "nuts")["entries"]] == [citing]
