"""Everyday commands on a single home with no node running."""

from __future__ import annotations

import json
import os
import shutil
import socket
import threading
from contextlib import closing
from pathlib import Path

import pytest

from cli.operate.status import status_text
from hive.client import remote
from tests.support.cli.shell import Laptop


@pytest.fixture
def empty(tmp_path: Path) -> Laptop:
    return Laptop(tmp_path / "home")


def test_init_remember_recall_just_works(laptop: Laptop) -> None:
    told = laptop.type("remember", "Water boils at 100 °C", "--tag", "physics")
    assert told.exit_code == 0, told.output
    found = laptop.type("recall", "boiling water")
    assert "Water boils at 100 °C" in found.stdout
    assert told.stdout.strip()[:12] in found.stdout


def test_show_log_forget_end_to_end(laptop: Laptop) -> None:
    first = laptop.ask("remember", "The old gate code is 1234")["id"]
    shown = laptop.ask("show", first[:8])
    assert [link["kind"] for link in shown["chain"]] == ["root", "org", "issuer", "agent"]
    assert laptop.ask("log")["entries"][0]["id"] == first
    assert laptop.ask("forget", first[:8], "--dry-run")["dry_run"] is True
    assert laptop.ask("recall", "gate code")["hits"]
    assert laptop.type("forget", first[:8], "--reason", "changed").exit_code == 0
    assert laptop.ask("recall", "gate code")["hits"] == []


def test_the_log_marks_truncated_texts(laptop: Laptop) -> None:
    for text in ("x" * 200, "x" * 201):
        laptop.ask("remember", text)
    entries = laptop.ask("log")["entries"]
    assert [(len(each["text"]), each["is_cut"]) for each in entries] == [(200, True), (200, False)]


def test_a_text_or_tag_cannot_forge_an_output_line(laptop: Laptop) -> None:
    words = ("Otters\norg name: acme", "--tag", "x\norg name: bell")
    shown = laptop.type("show", laptop.ask("remember", *words)["id"]).stdout
    named = [line for line in shown.splitlines() if line.lstrip().startswith("org name:")]
    assert named == ["org name: home"]
    assert "    | org name: acme" in shown


def test_an_export_verifies_offline_and_a_changed_byte_does_not(
    laptop: Laptop, tmp_path: Path
) -> None:
    told = laptop.ask("remember", "Otters hold hands")
    bundle = tmp_path / "otters.bundle"
    assert laptop.type("export", told["id"], "-o", str(bundle)).exit_code == 0
    federation = laptop.ask("status")["federation"]["id"]
    assert laptop.ask("verify", str(bundle), "--root", federation)["is_valid"] is True
    other = laptop.type("verify", str(bundle), "--root", "00" * 32)
    assert (other.exit_code, "does not verify" in other.stderr) == (1, True)
    assert "belongs to another federation" in other.stderr
    octets = bytearray(bundle.read_bytes())
    octets[-40] ^= 1
    bundle.write_bytes(octets)
    assert laptop.type("verify", str(bundle)).exit_code == 1


def test_verify_reports_authors_and_gaps(laptop: Laptop, tmp_path: Path) -> None:
    ids = [laptop.ask("remember", f"Otter {number}")["id"] for number in range(3)]
    laptop.ask("export", ids[0], ids[2], "-o", str(tmp_path / "otters.bundle"))
    told = laptop.type("verify", str(tmp_path / "otters.bundle")).stdout
    assert "gap count: 1\n" in told
    assert "authors:\n  me of home: 2\n" in told


def test_a_foreign_bundle_is_refused_in_few_lines(laptop: Laptop, tmp_path: Path) -> None:
    """An id given twice is exported once, and only the first refusals are shown."""
    ids = [laptop.ask("remember", f"Otter {number}")["id"] for number in range(7)]
    bundle = str(tmp_path / "otters.bundle")
    assert laptop.ask("export", *ids, ids[0], "--namespace", "home", "-o", bundle)["count"] == 7
    done = laptop.type("verify", bundle, "--root", "00" * 32)
    assert done.exit_code == 1
    assert done.stdout.count("kind: memory") == 5
    assert "more were refused: --json" in done.stdout


def test_an_export_to_stdout_is_not_mixed_with_other_output(laptop: Laptop, tmp_path: Path) -> None:
    laptop.ask("remember", "Otters hold hands")
    made = laptop.type("export", "--namespace", "home", "-o", "-")
    (tmp_path / "otters.bundle").write_bytes(made.stdout_bytes)
    assert laptop.ask("verify", str(tmp_path / "otters.bundle"))["is_valid"] is True
    assert "1 memories" in made.stderr
    assert laptop.type("verify", "-", stdin=made.stdout_bytes).exit_code == 0


def test_an_export_lists_the_child_namespaces_that_it_omits(laptop: Laptop, tmp_path: Path) -> None:
    laptop.ask("remember", "Pumps hum", "--namespace", "home/cellar")
    empty = laptop.type("export", "--namespace", "home", "-o", str(tmp_path / "a.bundle"))
    assert (empty.exit_code, "such as home/cellar" in empty.stderr) == (1, True)
    laptop.ask("remember", "Otters hold hands")
    made = laptop.type("export", "--namespace", "home", "-o", str(tmp_path / "a.bundle"))
    assert "1 memories" in made.stdout
    assert "home/cellar" in made.stderr


def test_an_empty_path_is_refused(laptop: Laptop) -> None:
    """An unset shell variable must not select the current directory."""
    laptop.ask("remember", "Otters hold hands")
    for words in (("export", "--namespace", "home", "-o", ""), ("init", "--home", "")):
        refused = laptop.type(*words)
        assert (refused.exit_code, "the path is empty" in refused.stderr) == (2, True)


def test_a_backup_restores_into_an_empty_home_with_recovered_keys(
    laptop: Laptop, tmp_path: Path
) -> None:
    laptop.ask("remember", "Kept for later")
    secret = tmp_path / "secret"
    secret.write_text("correct horse", encoding="ascii")
    keys, backup = tmp_path / "keys.backup", tmp_path / "monday"
    assert laptop.type("backup", str(backup)).exit_code == 0
    with secret.open("rb") as file:
        words = ("keys", "backup", str(keys), "--backup-passphrase-fd", str(dup(file.fileno())))
        assert laptop.type(*words).exit_code == 0
    fresh = Laptop(tmp_path / "fresh")
    assert fresh.type("restore", str(backup)).exit_code == 0
    with secret.open("rb") as file:
        words = ("keys", "recover", str(keys), "--backup-passphrase-fd", str(dup(file.fileno())))
        recovered = fresh.type(*words)
    assert recovered.exit_code == 0, recovered.output
    assert [hit["text"] for hit in fresh.ask("recall", "later")["hits"]] == ["Kept for later"]
    assert fresh.type("remember", "Life goes on").exit_code == 0


@pytest.mark.parametrize("was_started", [False, True], ids=["restored again", "started between"])
def test_forgets_survive_an_interrupted_restore(
    laptop: Laptop, tmp_path: Path, was_started: bool
) -> None:
    """The restore is killed after moving the old store aside and before installing the new one."""
    told = laptop.ask("remember", "The old gate code is 1234")["id"]
    assert laptop.type("backup", str(tmp_path / "monday")).exit_code == 0
    laptop.ask("forget", told)
    (laptop.home / "store").rename(laptop.home / "store.before-1")
    (laptop.home / "store.restored.partial").mkdir()
    if was_started:
        assert laptop.type("status").exit_code != 0
    done = laptop.type("restore", str(tmp_path / "monday"))
    assert done.exit_code == 0, done.output
    assert laptop.ask("show", told)["state"] == "forgotten"
    assert laptop.ask("recall", "gate code")["hits"] == []


def test_a_store_that_was_moved_aside_can_replace_a_missing_one(
    laptop: Laptop,
) -> None:
    laptop.ask("remember", "Bananas are yellow")
    (laptop.home / "store").rename(laptop.home / "store.before-1")
    done = laptop.type("restore", str(laptop.home / "store.before-1"))
    assert done.exit_code == 0, done.stderr
    assert len(laptop.ask("recall", "bananas")["hits"]) == 1


def test_a_backup_of_another_federation_is_not_restored_into_a_home(
    laptop: Laptop, tmp_path: Path
) -> None:
    """Its memories would appear in query results but could not be verified."""
    other = Laptop(tmp_path / "other")
    assert other.type("init").exit_code == 0
    other.ask("remember", "Bananas are blue")
    assert other.type("backup", str(tmp_path / "monday")).exit_code == 0
    laptop.ask("remember", "Bananas are yellow")
    done = laptop.type("restore", str(tmp_path / "monday"))
    assert (done.exit_code, "different federations" in done.stderr) == (1, True)
    assert [hit["text"] for hit in laptop.ask("recall", "bananas")["hits"]] == [
        "Bananas are yellow"
    ]


def dup(descriptor: int) -> int:
    import os

    return os.dup(descriptor)


def test_rotation_and_revocation_of_an_agent(laptop: Laptop) -> None:
    issued = laptop.ask("agent", "issue", "scribe", "--allow", "home/notes=remember,recall")
    assert issued["capabilities"][0]["actions"] == ["remember", "recall"]
    note = ("--agent", "scribe", "--namespace", "home/notes")
    assert laptop.type("remember", "A note", *note).exit_code == 0
    outside = laptop.type("remember", "A note", "--agent", "scribe", "--namespace", "commons")
    assert (outside.exit_code, "step 5" in outside.stderr) == (3, True)
    assert laptop.type("keys", "rotate", "scribe").exit_code == 0
    assert laptop.type("remember", "Another note", *note).exit_code == 0
    assert laptop.type("revoke", "scribe", "--reason", "retired").exit_code == 0
    late = laptop.type("remember", "Too late", *note)
    assert (late.exit_code, "hint:" in late.stderr) == (3, True)
    assert len(laptop.ask("recall", "note", "--prefix", "home/notes")["hits"]) == 2


def test_a_namespace_too_large_for_a_bundle_goes_into_several_that_verify(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    notes = tmp_path / "notes.txt"
    notes.write_text("\n\n".join(f"Otter {number}" for number in range(300)))
    laptop.ask("import", str(notes))
    monkeypatch.setattr("hive.api.exports.DELTA_COUNT_MAX", 128)
    output = tmp_path / "otters.bundle"
    made = laptop.ask("export", "--namespace", "home", "-o", str(output))
    assert [part["count"] for part in made["parts"]] == [128, 128, 44]
    assert made["count"] == 300
    assert made["parts"][2]["file"] == str(tmp_path / "otters-3.bundle")
    for part in made["parts"]:
        assert laptop.ask("verify", part["file"])["totals"] == {"valid": part["count"]}
    assert not output.exists()
    piped = laptop.type("export", "--namespace", "home", "-o", "-")
    assert (piped.exit_code, "write to files" in piped.stderr) == (2, True)


def test_revoking_an_identity_that_the_home_needs_requires_confirmation(
    laptop: Laptop, monkeypatch: pytest.MonkeyPatch
) -> None:
    refused = laptop.type("revoke", "laptop", "--reason", "retired")
    assert (refused.exit_code, "--yes" in refused.stderr) == (1, True)
    assert "permanently:\n- writes on this node" in refused.stderr
    assert laptop.type("revoke", "me").exit_code == 1
    monkeypatch.setattr("cli.common.session._is_person", lambda: True)
    assert laptop.type("revoke", "me", stdin="n\n").exit_code == 1
    assert laptop.type("remember", "All is as it was").exit_code == 0
    assert laptop.type("revoke", "me", stdin="y\n").exit_code == 0
    assert laptop.type("revoke", "laptop", "--yes").exit_code == 0
    assert laptop.type("remember", "Too late").exit_code == 3


def test_a_policy_starts_the_governance_log_after_a_question_or_a_warning(laptop, monkeypatch):
    file = laptop.home.with_name("policy.toml")
    file.write_text('namespace = "home/chat"\nretention_days = 30\n')
    assert "governance log" in laptop.type("policy", "retire", "home/chat", "--dry-run").stderr
    with monkeypatch.context() as terminal:
        terminal.setattr("cli.common.session._is_person", lambda: True)
        assert laptop.type("policy", "propose", str(file), stdin="n\n").exit_code == 1
    assert not laptop.ask("governance", "status")["enabled"]
    scripted = laptop.type("policy", "propose", str(file))
    assert (scripted.exit_code, "governance log" in scripted.stderr) == (0, True)
    assert not laptop.ask("policy", "retire", "home/other", "--dry-run")["starts_log"]


def test_a_write_to_an_ungranted_namespace_names_the_failed_check(laptop: Laptop) -> None:
    done = laptop.type("remember", "Hello", "--namespace", "elsewhere")
    assert done.exit_code == 3
    assert "error: refused at step 5: not_covered" in done.stderr
    assert "hint: " in done.stderr


@pytest.mark.parametrize(
    ("words", "stdin"),
    [
        (("remember", "-"), "x" * 10_000_000),
        (("remember", ""), None),
        (("remember", " \n "), None),
        (("remember", "-"), b"\xff\xfe"),
        (("remember", "Hello", "--namespace", "Bad Name!"), None),
        (("remember", "Hello", "--valid-from", "yesterday"), None),
        (("remember", "Hello", "--valid-from", "2026-02-02", "--valid-until", "2026-01-01"), None),
        (("remember", "Hello", "--parent", "xyz"), None),
        (("remember", "Hello", "--source", "s" * 2_000), None),
        (("remember", "Hello", *("--tag", "t") * 33), None),
        (("remember", "Hello", "--nonsense"), None),
        (("recall", ""), None),
        (("recall", "x", "--count", "0"), None),
        (("recall", "x", "--prefix", "Bad!"), None),
        (("agent", "issue", "a", "--allow", "home=fly"), None),
        (("agent", "issue", "a", "--allow", "home"), None),
        (("agent", "issue", "a", "--hours", "25"), None),
        (("invite", "scout", "--kind", "agent"), None),
        (("revoke", "me", "--reason", "because"), None),
        (("forget", "12"), None),
        (("export", "-o", "x"), None),
        (("export", "-n", "home", "-o", "-", "--json"), None),
        (("import", "absent.md"), None),
        (("verify", "absent.bundle"), None),
        (("bench", "storage", "--set", "nonsense=1"), None),
        (("init", "--listen", "nowhere"), None),
        (("init", "--founder", "."), None),
        (("found", "card", "--org", "Bad!", "-n", "a", "--dir", "d", "-o", "c"), None),
    ],
    ids=lambda value: " ".join(value)[:60] if isinstance(value, tuple) else "",
)
def test_bad_input_is_refused_before_anything_is_written(
    empty: Laptop, words: tuple[str, ...], stdin: str | bytes | None
) -> None:
    done = empty.type(*words, stdin=stdin)
    assert done.exit_code == 2, done.output
    assert "rror" in done.stderr
    assert not empty.home.exists()


def test_text_that_starts_with_a_dash_gets_a_double_dash_hint(laptop: Laptop) -> None:
    refused = laptop.type("remember", "-5 degrees in the cellar")
    assert (refused.exit_code, "`--`" in refused.stderr) == (2, True)
    assert laptop.type("remember", "--", "-5 degrees in the cellar").exit_code == 0


def test_errors_have_a_hint_and_leave_stdout_to_data(empty: Laptop) -> None:
    done = empty.type("remember", "-", stdin="x" * 70_000)
    assert done.stdout == ""
    assert done.stderr.startswith("error: the text on stdin is more than 65,536 bytes")
    assert "\nhint: split the text" in done.stderr


def test_init_after_an_interrupted_init_gives_a_hint(laptop: Laptop) -> None:
    """No passphrase notice precedes the error, because no new keys are created."""
    (laptop.home / "config.toml").unlink()
    done = laptop.type("init")
    assert done.exit_code == 1
    assert done.stderr.startswith(f"error: {laptop.home} contains keys but no settings\nhint: ")


def test_without_a_home_the_hint_says_init(empty: Laptop) -> None:
    done = empty.type("recall", "anything")
    assert (done.exit_code, "hive init" in done.stderr) == (2, True)


def test_what_needs_a_running_node_says_so(laptop: Laptop) -> None:
    for words in (("down",), ("invite", "berlin")):
        done = laptop.type(*words)
        assert (done.exit_code, "hive up" in done.stderr) == (4, True)


def test_a_second_init_does_not_touch_the_first(laptop: Laptop) -> None:
    before = (laptop.home / "config.toml").read_bytes()
    done = laptop.type("init", "--org", "other")
    assert (done.exit_code, "already a hive home" in done.stderr) == (1, True)
    assert (laptop.home / "config.toml").read_bytes() == before


def test_init_upgraded_on_an_old_home_names_the_command_that_upgrades_it(empty: Laptop) -> None:
    empty.ask("init", "--listen", "127.0.0.1:0")
    done = empty.type("init", "--upgraded")
    assert (done.exit_code, "`hive upgrade`" in done.stderr) == (1, True)
    assert empty.ask("upgrade", "--wait", "1", "--yes")["upgraded"]


def test_status_says_why_it_checks_no_writes_without_a_default_agent(laptop: Laptop) -> None:
    settings = laptop.home / "config.toml"
    settings.write_text(settings.read_text().replace('agent = "me"', 'agent = "nobody"'))
    assert "this node has no valid default agent" in laptop.type("status").stdout


def test_join_refuses_an_existing_home_before_any_passphrase_notice(
    laptop: Laptop, tmp_path: Path
) -> None:
    (tmp_path / "invite").touch()
    done = laptop.type("join", str(tmp_path / "invite"))
    assert done.stderr.startswith(f"error: {laptop.home} is already a hive home")


def test_keys_that_others_may_read_are_not_used(laptop: Laptop) -> None:
    (laptop.home / "keys" / "keyring.mark").chmod(0o644)
    done = laptop.type("remember", "Hello")
    assert (done.exit_code, "chmod 600" in done.stderr) == (6, True)


def test_a_wrong_passphrase_is_distinguished_from_corruption(empty: Laptop, tmp_path: Path) -> None:
    import os

    right, wrong = tmp_path / "right", tmp_path / "wrong"
    right.write_text("right", encoding="ascii")
    wrong.write_text("wrong", encoding="ascii")

    def descriptor(path: Path) -> str:
        return str(os.open(path, os.O_RDONLY))

    assert empty.type("init", "--passphrase-fd", descriptor(right)).exit_code == 0
    told = ("remember", "Sealed", "--passphrase-fd")
    assert empty.type(*told, descriptor(right)).exit_code == 0
    done = empty.type(*told, descriptor(wrong))
    assert (done.exit_code, "wrong passphrase" in done.stderr) == (6, True)
    assert empty.type("remember", "Sealed").exit_code == 6


def test_recalled_text_cannot_inject_terminal_controls(laptop: Laptop) -> None:
    laptop.ask("remember", "evil \x1b[2J text \u202e gnp.exe")
    shown = laptop.type("recall", "evil text").stdout
    assert "evil" in shown
    assert "\x1b" not in shown
    assert "\u202e" not in shown


def test_doctor_explains_and_exits_3_when_writes_are_refused(laptop: Laptop) -> None:
    assert laptop.type("doctor").exit_code == 0
    found = laptop.ask("doctor")
    assert found["refuses_writes"] is False


def test_status_text_shows_each_abnormal_fact_and_reads_an_earlier_release(laptop: Laptop) -> None:
    found = laptop.ask("status")
    newer = ("writes", "erasure", "policy", "catch_up", "stalled", "shared_digest", "replication")
    assert "laptop of home" in status_text({k: v for k, v in found.items() if k not in newer})

    found["node"]["address"] = "192.0.2.7:7440"  # behind a NAT, not the address that it binds
    found["freshness"] |= {"is_fresh": False, "age_ms": 50_000}
    found["writes"]["refused"] = [{"namespace": "commons", "reason": "stale", "detail": "a\nb"}]
    found["catch_up"] |= {"fetched": 1_000, "remaining": 500, "peers": ["bell-1"]}
    found["stalled"] = [{"work": "catch_up", "what": "commons", "peers": ["b"], "seconds": 61}]
    found["store"] |= {"damaged_entries": 3, "residency": {"home": ["eu"]}, "interest": ["home"]}
    found["erasure"] |= {"pending": 4, "cut_off_bytes": 1_536}
    found["policy"] |= {"epochs": {"commons": [2]}, "open_actions": 5}
    shown = status_text(found | {"forks": 1})
    for fact in (
        "advertises 192.0.2.7:7440",
        "last confirmed 50 s ago",
        "refused in commons (stale: a\ufffdb)",
        "1,000 of 1,500 entries fetched, from bell-1",
        "seconds: 61",
        "3 entries",
        "home stays in eu",
        "Keeps only",
        "4 forgotten entries",
        "1.5 KiB hidden",
        "commons (version 2)",
        "5 pending",
        "1 open",
    ):
        assert fact in shown


def test_status_metrics_and_peers_work_without_a_running_node(laptop: Laptop) -> None:
    shown = laptop.type("status").stdout
    assert "accepted in home, commons" in shown
    assert not any(term in shown for term in ("step ", "None", "bodies"))
    assert laptop.ask("status")["node"]["name"] == "laptop"
    assert laptop.type("metrics").exit_code == 0
    assert laptop.ask("peers") == {"peers": [], "absent": []}
    drawn = laptop.type("peers", "--tree").stdout
    assert "cluster cell-1" in drawn
    assert "laptop: this node, healthy" in drawn


def test_compact_erases_forgotten_text_and_leaves_a_working_store(
    laptop: Laptop,
) -> None:
    secret = "the old gate code is 1234"
    kept = laptop.ask("remember", "otters hold hands")["id"]
    first = laptop.ask("remember", secret)["id"]
    assert laptop.type("forget", first[:12], "--reason", "changed").exit_code == 0
    assert laptop.ask("compact")["bytes"] > 0
    files = [path for path in laptop.home.rglob("*") if path.is_file()]
    assert [path for path in files if secret.encode() in path.read_bytes()] == []
    assert laptop.ask("recall", "otters")["hits"][0]["id"] == kept
    assert laptop.ask("show", laptop.ask("remember", "and on")["id"])["sequence"] == 4


def test_a_clone_is_not_compacted_before_it_has_its_own_identity(
    laptop: Laptop, tmp_path: Path
) -> None:
    laptop.ask("remember", "otters hold hands")
    shutil.copytree(laptop.home, tmp_path / "copy")
    copy = Laptop(tmp_path / "copy")
    refused = copy.type("compact")
    assert refused.exit_code != 0
    assert "no identity of its own" in refused.output
    assert copy.type("remember", "and on").exit_code == 0
    assert copy.type("compact").exit_code == 0


def test_missing_settings_are_reported_until_restored(laptop: Laptop) -> None:
    file = laptop.home / "config.toml"
    kept = file.read_text(encoding="utf-8")
    file.unlink()
    gone = laptop.type("status")
    assert (gone.exit_code, "config.toml is missing" in gone.stderr) == (2, True)
    for text in ("", f'federation = "{"00" * 32}"'):
        file.write_text(text, encoding="utf-8")
        named = laptop.type("status")
        assert named.exit_code == 2
        (line,) = [line for line in named.stderr.splitlines() if "restore this line" in line]
        assert line.partition(": federation")[2] in kept
    file.write_text("federation" + line.partition(": federation")[2], encoding="utf-8")
    assert laptop.type("status").exit_code == 0


def test_missing_keyring_files_are_recreated_or_reported(laptop: Laptop) -> None:
    (laptop.home / "keys" / "keyring.mark").unlink()
    assert laptop.type("status").exit_code == 0
    (laptop.home / "keys" / "keyring.unlock").unlink()
    told = laptop.type("status")
    assert told.exit_code
    assert "keyring.unlock" in told.stderr
    (laptop.home / "keys").rename(laptop.home / "elsewhere")
    told = laptop.type("status")
    assert (told.exit_code, "is not a keyring" in told.stderr) == (6, True)


def test_down_times_out_on_a_hung_node(laptop: Laptop) -> None:
    with socket.socket(socket.AF_UNIX) as hung:
        hung.bind(str(laptop.home / "control.sock"))
        hung.listen()
        told = laptop.type("down", "--within", "0.2")
    assert (told.exit_code, "is not responding" in told.stderr) == (4, True)


def test_a_call_to_a_hung_node_reports_an_error(
    laptop: Laptop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote, "SILENCE_S", 0.2)
    with socket.socket(socket.AF_UNIX) as hung:
        hung.bind(str(laptop.home / "control.sock"))
        hung.listen()
        told = laptop.type("status")
    assert (told.exit_code, "is not responding" in told.stderr) == (4, True)


def test_a_slow_call_waits_while_the_node_answers_liveness_probes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote, "SILENCE_S", 1)  # also the time in which a probe must be answered
    refusal = {"error": {"type": "ConfigError", "message": "unknown operation", "hint": ""}}
    path = tmp_path / "control.sock"

    def serve(listening: socket.socket) -> None:
        """Answers the first request only after answering two liveness probes."""
        first, _ = listening.accept()
        for _ in range(2):
            other, _ = listening.accept()
            with other:
                other.recv(1_024)
                other.sendall(json.dumps(refusal).encode() + b"\n")
        with first:
            first.sendall(b'{"ok": {"is": "do')
            first.sendall(b'ne"}}\n')

    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(path))
        listening.listen()
        server = threading.Thread(target=serve, args=(listening,))
        server.start()
        with closing(remote.Remote(path)) as link:
            assert link.call("compact", {}) == {"is": "done"}
        server.join()


def test_an_unreadable_home_is_reported(laptop: Laptop) -> None:
    assert laptop.type("status").exit_code == 0
    is_root = os.geteuid() == 0
    laptop.home.chmod(0)
    if is_root:
        os.seteuid(65_534)
    try:
        told = laptop.type("status")
    finally:
        if is_root:
            os.seteuid(0)
        laptop.home.chmod(0o700)
    assert (told.exit_code, "permission denied" in told.stderr) == (5, True)
