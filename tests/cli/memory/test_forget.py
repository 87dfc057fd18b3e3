"""An operator can show where personal data may be stored, and prove that it was erased."""

from __future__ import annotations

import shlex
import shutil
from pathlib import Path

import pytest

from hive import connect
from hive.api.erasure.steps import checking
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import found


def test_an_export_proves_that_a_memory_was_forgotten(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The proof can be exported alone, so that its recipient sees no other memories."""
    ids = [laptop.ask("remember", f"Otter {number}")["id"] for number in range(3)]
    laptop.ask("forget", ids[0], "--reason", "asked by its subject")
    made = laptop.ask("export", ids[0], "-o", str(tmp_path / "one.bundle"))
    told = laptop.ask("verify", made["file"])
    assert (made["count"], told["totals"]) == (1, {"forgotten": 1, "valid": 1})
    (forget,) = (each for each in told["deltas"] if each["kind"] == "forget")
    assert forget["fields"]["reason"] == "asked by its subject"
    assert laptop.ask("show", ids[0])["forgotten_by"] == [forget["id"]]
    monkeypatch.setattr("hive.api.exports.PAGE_COUNT", 1)
    monkeypatch.setattr("hive.api.exports.DELTA_COUNT_MAX", 2)
    made = laptop.ask("export", "--namespace", "home", "-o", str(tmp_path / "all.bundle"))
    assert [part["count"] for part in made["parts"]] == [1, 2, 1]
    assert laptop.ask("verify", made["parts"][0]["file"])["totals"] == told["totals"]


def test_a_forget_reaches_the_store_that_a_restore_replaced(laptop: Laptop, tmp_path: Path) -> None:
    secret = "the old gate code is 1234"
    told = laptop.ask("remember", secret)["id"]
    assert laptop.type("backup", str(tmp_path / "monday")).exit_code == 0
    assert laptop.type("restore", str(tmp_path / "monday")).exit_code == 0
    laptop.ask("forget", told)
    assert laptop.ask("compact")["as_is"] == []
    files = [path for path in laptop.home.rglob("*") if path.is_file()]
    assert not any(secret.encode() in path.read_bytes() for path in files)
    named = str(laptop.home / "store.before-1")

    def findings() -> dict[str, str]:
        return {each["code"]: each["detail"] for each in laptop.ask("doctor")["findings"]}

    assert findings()["replaced_stores"] == named
    partial = laptop.home / "store.restored.partial"  # as a killed restore leaves it
    Path(named).rename(partial)
    assert findings()["replaced_stores"] == str(partial)
    shutil.rmtree(partial)
    assert list(findings()) == ["enrolled_from_copy"]


def test_an_export_reports_its_residency_restrictions(
    laptop: Laptop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file leaves the node's control, so the operator must know where it may be stored."""
    monkeypatch.setenv("HIVE_RESIDENCY", "home/patients=local")
    laptop.ask("remember", "bed seven has a fever", "--namespace", "home/patients")
    bundle = str(tmp_path / "patients.bundle")
    made = laptop.type("export", "--namespace", "home/patients", "-o", bundle)
    assert "home/patients may be stored only in local" in made.stderr
    told = laptop.type("verify", bundle).stdout
    assert "home/patients stays in local" in told


def _readable(laptop: Laptop, part: str) -> list[str]:
    versions = laptop.ask("list", "--count", "1000", "--include-superseded")["memories"]
    return [version["id"] for version in versions if part in version["text"]]


def _sync(laptop: Laptop, folder: Path, **notes: str) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for name, text in notes.items():
        (folder / f"{name}.md").write_text(f"{text}\n")
    laptop.ask("import", str(folder), "--sync")


REST = "\n\nDogs are welcome.\n\nLunch is at noon."
DIABETES = "Weller is treated for diabetes and needs a break every two hours."


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({"team": f"Anne {DIABETES}{REST}"}, {"team": f"Ann {DIABETES}{REST}"}),
        (
            {"contacts": f"Ann {DIABETES}", "office": REST},
            {"people": f"# Staff\n\nAnn {DIABETES}", "office": REST},
        ),
        (
            {"a": "Ann Weller has diabetes.", "b": REST},
            {"b": f"Ann Weller has diabetes. Bo keeps the keys of the depot and its van.{REST}"},
        ),
        (
            {"a": "安娜患有糖尿病需要休息 diabetes", "b": REST},
            {"b": f"安妮患有糖尿病需要休息 diabetes{REST}"},
        ),
    ],
    ids=["corrected", "moved", "merged", "chinese"],
)
def test_a_forget_names_the_removed_copies_with_a_command_that_erases_them(
    laptop: Laptop, tmp_path: Path, before: dict[str, str], after: dict[str, str]
) -> None:
    _sync(laptop, tmp_path / "notes", **before, old="The gate closes at ten.")
    _sync(laptop, tmp_path / "notes", **after)
    said = laptop.type("forget", _readable(laptop, "diabetes")[0]).stdout
    if _readable(laptop, "diabetes"):
        command = said.rpartition("hive ")[2]
        assert laptop.type(*shlex.split(command)).exit_code == 0
    assert not _readable(laptop, "diabetes")
    assert all(_readable(laptop, other) for other in ("gate", "Dogs", "Lunch"))


def test_a_forget_names_a_current_copy_of_imported_text_and_does_not_erase_it(
    laptop: Laptop, tmp_path: Path
) -> None:
    _sync(laptop, tmp_path / "notes", team="Allergic to peanuts.")
    (imported,) = _readable(laptop, "peanuts")
    equal = laptop.ask("remember", "Allergic to peanuts.")["id"]
    laptop.ask("remember", "Allergic to peanuts.", "--namespace", "home/other")
    longer = laptop.ask("remember", "Allergic to peanuts. And to cats.")["id"]
    laptop.ask("remember", "Allergic to cats.")
    planned = laptop.ask("forget", imported, "--dry-run")
    done = laptop.ask("forget", imported)
    assert planned["copies"] == done["copies"]
    assert [copy["id"] for copy in done["copies"]] == [longer, equal]
    assert done["copies_command"] == f"hive forget {longer[:12]} {equal[:12]}"
    assert equal in _readable(laptop, "peanuts")


def test_a_forget_names_the_link_that_an_edit_retracted(laptop: Laptop, tmp_path: Path) -> None:
    table = tmp_path / "links.csv"
    for end in ("", "2090"):
        rows = f"Ann,has,asthma,{end}\nAnn,has,a car,{end}\n"
        table.write_text(f"subject,relation,object,valid_until\n{rows}")
        laptop.ask("kg", "import", str(table), "--sync")
    with connect(laptop.home) as hive:
        (link,) = (x["id"] for x in hive.call("kg_links")["links"] if x["object"] == "asthma")
    options = ["-a", "me", "--home", str(laptop.home)]
    done = laptop.ask("forget", link, *options)
    (copy,) = done["copies"]
    assert "asthma" in copy["text"]
    words = shlex.split(done["copies_command"])[1:]
    assert words == ["forget", copy["id"][:12], *options]
    assert "copies" not in laptop.ask(*words)
    assert copy["id"][:12] not in laptop.type("subject", "find", "asthma").output


def test_a_forget_by_filter_runs_until_nothing_matches_and_prints_the_first_few(
    laptop: Laptop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hive.api.erasure.steps.matching.ITEM_COUNT_MAX", 12)
    with connect(laptop.home) as hive:
        for name in ("ann", "bo"):
            items = [{"text": f"Visit {number}", "indexed": False} for number in range(30)]
            ids = hive.call("remember_many", namespace=f"home/{name}", items=items)["ids"]
        hive.update(ids[0], text="[removed]")
    lines = laptop.type("forget", "-n", "home/ann", "--yes").stdout.splitlines()
    assert (lines[0], len(lines)) == ("Forgot 30 memories in home/ann:", 13)
    assert "and 20 more" in lines[-2]
    done = laptop.ask("forget", "-n", "home/bo", "--yes")
    assert (len(done["targets"]), done["more"], done.get("copies", [])) == (31, False, [])
    assert not _readable(laptop, "Visit")


@pytest.mark.parametrize("selection", ["ID", "ID --dry-run", "-n home --links --yes"])
def test_a_forget_prints_the_names_in_a_link(laptop: Laptop, selection: str) -> None:
    id = laptop.ask("kg", "link", "Ann", "works_at", "Mill")["id"]
    said = laptop.type("forget", *selection.replace("ID", id).split()).stdout
    assert f"  {id[:12]}  Ann works_at Mill\n" in said


def test_a_repeated_forget_says_so(laptop: Laptop) -> None:
    id = laptop.ask("remember", "The gate code is 4711")["id"]
    assert "knows of no other node" in laptop.type("forget", id).stdout
    assert "(already forgotten)" in laptop.type("forget", id).stdout


def test_a_stopped_node_without_saved_peers_knows_that_a_partner_may_have_copies(
    tmp_path: Path,
) -> None:
    stopped = Laptop(found(tmp_path, ("acme", "bell")).member("acme").path)
    id = stopped.ask("remember", "The gate code is 4711")["id"]
    assert f"`hive forget --status {id[:12]}`" in stopped.type("forget", id).stdout


def test_a_forget_of_a_namespace_with_links_needs_a_choice(laptop):
    place = "-n", "home/clinic"
    laptop.ask("remember", "Dora Vogel came on Monday", *place)
    laptop.ask("kg", "link", "Dora Vogel", "diagnosed_with", "Diabetes", *place)
    for mode in ("--yes", "--dry-run"):
        refused = laptop.type("forget", *place, mode)
        assert (refused.exit_code, "--links" in refused.stderr) == (1, True)
        assert "--no-links" in refused.stderr
    for choice, kind in (("--no-links", "memory"), ("--links", "link")):
        done = laptop.ask("forget", *place, choice, "--yes")
        assert [each["kind"] for each in done["targets"]] == [kind]
    laptop.ask("remember", "Somebody came on Tuesday", *place)
    assert laptop.ask("forget", *place, "--yes")["targets"]


def test_a_tag_or_kind_with_a_comma_is_read_and_forgotten_as_the_hint_says(laptop):
    with connect(laptop.home) as hive:
        hive.remember("He has diabetes", tags=["Smith, John"], kind="note, medical")
        hive.remember("Eva Smith met John Roth", tags=["Smith", "John"])
    refused = laptop.type("forget", "--tag", "Smith, John", "--yes")
    assert refused.exit_code == 2
    hint = shlex.split(refused.stderr.split("`")[1])
    for words in (hint, ["--kind", r"note\, medical"]):
        assert [x["text"] for x in laptop.ask("list", *words)["memories"]] == ["He has diabetes"]
    laptop.ask("forget", *hint, "--yes")
    assert [x["text"] for x in laptop.ask("list")["memories"]] == ["Eva Smith met John Roth"]


@pytest.mark.parametrize(
    ("words", "is_ended"), [(("--tag", "draft"), False), (("--source", "desk"), True)]
)
def test_confirmed_matches_get_the_mark_of_their_filter(laptop, monkeypatch, words, is_ended):
    marks = []
    monkeypatch.setattr("cli.common.session.Session.confirm", lambda *_: None)
    monkeypatch.setattr(checking, "ending", lambda draft: marks.append(True) or draft)
    monkeypatch.setattr(checking, "holding", lambda draft: marks.append(False) or draft)
    laptop.ask("remember", "An offer", "--tag", "draft", "--source", "desk")
    assert laptop.ask("forget", *words)["forgets"]
    assert set(marks) == {is_ended}
