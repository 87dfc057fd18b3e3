"""No command ignores a flag silently, and a failed one leaves nothing behind."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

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
        "recall a -n one --prefix=two",
        "list --source a --source=b",
        "kg query a --relation r --relation=s",
        "export -n a --namespace=b",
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
    assert laptop.type("governance", "enable", "--faults=0").exit_code == 0
    assert laptop.type("governance", "enable", "--issuer=home").exit_code == 1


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


def test_mcp_leaves_the_defaults_of_pydantic_as_they_were(folder):
    """Deferred models make FastAPI warn on the first request, in every later server."""
    import pydantic

    assert Laptop(folder / "home").type("mcp", "--agent", "A/.").exit_code
    assert "defer_build" not in pydantic.BaseModel.model_config
