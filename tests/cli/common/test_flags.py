"""No command ignores a flag silently, and exit code 2 means that nothing was written."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from cli.common.output import exit_code_of
from cli.common.partial_writes import reporting_progress
from hive.client.client import Client
from hive.errors import ConfigError, HiveError, StoreError
from hive.importers import links
from tests.support.cli.shell import Laptop


@pytest.mark.parametrize(
    "line",
    [
        "changes --cursor c --from-start",
        "completion bash --passphrase-fd=0",
        "dashboard --close --hours=12",
        "forget 3f9a1c77 --reason a --reason=b",
        "found show file --passphrase-fd=0",
        "governance log -o out --count=5",
        "governance verify file --home=h",
        "keys backup out --dir d --home=h",
        "org renew --dir d --federation file -o out --home=h",
        "kg export --depth=2",
        "kg paths a b --timeout=1",
        "kg query a --valid-at now --include-invalidated",
        "mcp --agent A/. --json",
        "invite a --kind agent --allow a=all --region=eu",
        "mcp config cursor --passphrase-fd=0",
        "mcp config cursor --url http://127.0.0.1:1 --home=h",
        "policy check file --home=h",
        "policy propose --from-settings --namespace=a",
        "policy propose file --wait=1",
        "policy test file --home=h",
        "recall a --timeout=1",
        "recall a -n one --prefix=two",
        "update 3f9a1c77 --tag a --clear=tags",
    ],
)
def test_a_flag_without_effect_gives_a_warning_and_changes_nothing(folder: Path, line: str) -> None:
    (folder / "file").touch()
    *rest, flag = line.split()
    done, without = (Laptop(folder / "home").type(*words) for words in ([*rest, flag], rest))
    warning, _, later = done.stderr.partition("\n")
    assert warning.startswith("warning: ")
    assert flag.partition("=")[0] in warning
    assert (done.exit_code, done.stdout) == (without.exit_code, without.stdout)
    assert later.startswith(without.stderr)


def test_the_last_of_a_repeated_option_wins(laptop: Laptop) -> None:
    done = laptop.type("remember", "otter", "-n", "home/a", "--namespace", "home/b", "--json")
    assert "-n / --namespace is given more than once" in done.stderr
    assert laptop.ask("show", json.loads(done.stdout)["id"])["namespace"] == "home/b"


@pytest.mark.parametrize(
    "line",
    [
        "forget --yes --contains a --contains=b",
        "forget --yes -n a --prefix=b",
        "org rotate issuer --output=out",
    ],
)
def test_a_flag_is_refused_where_ignoring_it_would_do_harm(laptop: Laptop, line: str) -> None:
    done = laptop.type(*line.split())
    assert done.exit_code == 2
    assert line.split()[-1].partition("=")[0] in done.stderr.splitlines()[-1]


def test_flags_that_depend_on_the_state_are_not_dropped(laptop: Laptop, folder: Path) -> None:
    assert "--passphrase-fd was not read" in laptop.type("peers", "--passphrase-fd=0").stderr
    (folder / "l.csv").write_text("subject,relation,object\na,b,c\n")
    assert "no agent" in laptop.type("kg", "import", "l.csv", "--dry-run", "-a", "nobody").stderr
    laptop.ask("org", "revoke", "me", "-o", "p")
    proposal = (folder / "p").read_bytes()
    again = laptop.type("org", "revoke", "me", "-o", "p", "--reason=retired")
    assert (again.exit_code, "warning: --reason" in again.stderr) == (0, True)
    assert (folder / "p").read_bytes() == proposal
    laptop.ask("governance", "enable")
    assert laptop.type("governance", "enable", "--faults=0").exit_code == 1


@pytest.mark.parametrize(
    "line", ["mcp --agent A/.", "restore .", "found card --org a -n a --keys-needed 2 --dir d -o c"]
)
def test_a_failure_leaves_no_directory(folder: Path, line: str) -> None:
    done = Laptop(folder / "new" / "home").type(*line.split())
    assert "error: " in done.stderr
    assert not list(folder.iterdir())


def test_a_failure_leaves_no_key(laptop: Laptop, folder: Path) -> None:
    assert laptop.type("agent", "issue", "x", "--allow", "elsewhere=recall").exit_code == 3
    assert not list(laptop.home.glob("keys/agent-x*"))
    (folder / "bad").write_text("not a backup")
    descriptor = str(os.open("bad", os.O_RDONLY))
    done = laptop.type("keys", "recover", "bad", "--dir", "d", "--backup-passphrase-fd", descriptor)
    assert "error: " in done.stderr
    assert not (folder / "d").exists()


def test_a_refused_import_writes_no_batch(laptop: Laptop, folder: Path, monkeypatch) -> None:
    monkeypatch.setattr(links, "BATCH_COUNT", 1)
    private = laptop.ask("remember", "private")["id"]
    (folder / "l.csv").write_text(f"subject,relation,object\na,b,c\n{private},b,c\n")
    assert "replicated more widely" in laptop.type("kg", "import", "l.csv", "-n", "commons").stderr
    assert laptop.ask("kg", "query", "a")["links"] == []


def test_a_partial_import_says_what_it_wrote(laptop: Laptop, folder: Path, monkeypatch) -> None:
    call, batches = Client.call, []

    def fail_second_batch(client, operation, **arguments):
        if operation == "link_many" and not arguments.get("dry_run"):
            batches.append(arguments["links"])
            if len(batches) == 2:
                raise StoreError("the disk is full")
        return call(client, operation, **arguments)

    monkeypatch.setattr(links, "BATCH_COUNT", 1)
    monkeypatch.setattr(Client, "call", fail_second_batch)
    (folder / "l.csv").write_text("subject,relation,object\na,b,c\nd,b,c\n")
    assert "1 links were imported" in laptop.type("kg", "import", "l.csv").stderr


@pytest.mark.parametrize(("written", "code"), [("", 2), ("3 were written", 1)])
def test_bad_input_after_a_write_exits_1(written: str, code: int) -> None:
    with pytest.raises(HiveError) as caught, reporting_progress(lambda: written):
        raise ConfigError("bad input")
    assert (exit_code_of(caught.value), caught.value.hint) == (code, written)


def test_mcp_leaves_the_defaults_of_pydantic_as_they_were(folder):
    """Deferred models make FastAPI warn on the first request, in every later server."""
    import pydantic

    assert Laptop(folder / "home").type("mcp", "--agent", "A/.").exit_code
    assert "defer_build" not in pydantic.BaseModel.model_config
