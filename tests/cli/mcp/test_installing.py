"""What `hive mcp install` does to a host's files."""

import json
import shlex
import tomllib

import pytest

from cli.mcp import proof
from cli.mcp.hosts import INSTALLABLE
from cli.mcp.installing import Setup, edit
from hive.errors import StateError
from tests.cli.mcp.helpers import install, read, write
from tests.support.cli.shell import Laptop

HOOK = '{"hooks": [{"type": "command", "command": "say hello"}]}'
FILES = {
    "claude-code": {
        ".claude.json": '{"numStartups": 1.50, "name": "Zo\\u00eb"}',
        ".claude/settings.json": '{\n\t"permissions": {"allow": ["Bash(ls)"]},\n'
        f'\t"hooks": {{"SessionStart": [{HOOK}]}}\n}}\n',
    },
    "codex": {
        ".codex/config.toml": "# mine\nmodel = 'o'  # too\n\n[mcp_servers.other]\ncommand = 'x'\n\n"
        "# fast\n[profiles.fast]\nmodel = 'p'\n",
        ".codex/hooks.json": f'{{"hooks": {{"UserPromptSubmit": [{HOOK}]}}}}\n',
    },
    "cursor": {".cursor/hooks.json": '{"version": 1, "hooks": {"stop": [{"command": "x"}]}}'},
    "gemini": {
        ".gemini/settings.json": '\ufeff// mine\r\n{\r\n    "mcpServers": {\r\n'
        '        /* a, b */\r\n        "other": {"url": "http://x//y"} // last\r\n    }\r\n}\r\n'
    },
    "opencode": {".config/opencode/opencode.jsonc": '{\n  "model": "a/b", // mine\n}\n'},
}


@pytest.mark.parametrize("is_new", [True, False])
@pytest.mark.parametrize("host", INSTALLABLE)
def test_an_install_can_be_repeated_and_undone_to_the_byte(user, host, is_new):
    write(user, before := {} if is_new else FILES[host])
    options = {"approves": True, "captures": True}
    install(user, host, **options)
    after = "".join(read(user).values())
    assert "--project" in after
    assert after.count("mcp hook ") == {"opencode": 0, "cursor": 2, "gemini": 4}.get(host, 3)
    assert all(comment in after for comment in ("mine", "last") if comment in str(before))
    assert install(user, host, **options) == []
    install(user, host, undo=True)
    assert read(user) == before
    assert install(user, host, undo=True) == []


@pytest.mark.parametrize(
    ("host", "waivers"),
    [
        ("codex", ["approval_mode", "trusted_hash"]),
        ("gemini", ["trust"]),
        ("claude-code", ["allow"]),
    ],
)
def test_approval_is_waived_and_conversations_are_captured_only_on_request(user, host, waivers):
    def has(word):
        return word in "".join(read(user).values()).replace(str(user), "")

    install(user, host)
    assert not any(map(has, (*waivers, "SessionEnd")))
    install(user, host, approves=True, captures=True)
    assert all(map(has, (*waivers, "SessionEnd")))
    install(user, host)
    assert not any(map(has, (waivers[0], "SessionEnd")))


def test_a_rule_that_the_user_wrote_outlasts_installs_and_the_undo(user):
    write(user, before := {".claude/settings.json": '{"permissions": {"allow": ["mcp__hive"]}}'})
    install(user, "claude-code", approves=True)
    assert install(user, "claude-code") == []
    install(user, "claude-code", undo=True)
    assert read(user) == before


def test_an_install_keeps_the_empty_lists_of_a_file(user):
    write(user, {".claude/settings.json": '{"permissions": {"allow": [], "deny": []}}'})
    install(user, "claude-code")
    assert '"allow": [], "deny": []' in read(user)[".claude/settings.json"]


def test_an_entry_that_the_user_wrote_for_a_project_comes_back_with_the_undo(user):
    entry = {"command": "hive", "args": ["mcp", "--project", "."], "env": {"HIVE_URL": "x"}}
    write(user, {".cursor/mcp.json": json.dumps(own := {"mcpServers": {"hive": entry}})})
    assert install(user, "cursor", undo=True) == []
    install(user, "cursor")
    assert "HIVE_URL" not in read(user)[".cursor/mcp.json"]
    install(user, "cursor", undo=True)
    assert json.loads(read(user)[".cursor/mcp.json"]) == own


def test_a_read_only_file_stops_the_install_and_the_hint_names_the_agent(user):
    write(user, before := {".cursor/mcp.json": "{}"})
    (user / ".cursor/mcp.json").chmod(0o444)
    done = Laptop(user / "hive").type("mcp", "install", "cursor")
    assert (done.exit_code, "`hive agent issue cursor`" in done.stderr) == (5, True)
    assert read(user) == before


def test_the_undo_brings_back_the_entry_that_was_replaced_and_keeps_later_comments(user):
    config = "[mcp_servers.hive]\ncommand = 'old'\nenv.A = 'b'\n\n# mine\n[tui]\nx = 1\n"
    write(user, {".codex/config.toml": config})
    install(user, "codex")
    assert (
        "env" not in tomllib.loads(text := read(user)[".codex/config.toml"])["mcp_servers"]["hive"]
    )
    assert "# mine" in text
    install(user, "codex", undo=True)
    ((_, text),) = read(user).items()
    assert (tomllib.loads(text), "# mine" in text) == (tomllib.loads(config), True)


@pytest.mark.parametrize("host", INSTALLABLE)
def test_installing_again_keeps_the_agent(laptop, user, host):
    for file in edit(Setup(host, laptop.home, "careful"), undo=False):
        file.save(file.after())
    before = read(user)
    lost = laptop.type("mcp", "install", host)
    assert (bool(lost.exit_code), "agent issue careful" in lost.stderr) == (True, True)
    assert read(user) == before
    laptop.ask("agent", "issue", "careful", "--allow", "home=remember,recall")
    again = laptop.ask("mcp", "install", host, "--dry-run")
    assert (again["agent"], again["changes"]) == ("careful", [])
    assert laptop.ask("mcp", "install", host, "--dry-run", "--agent", "me")["agent"] == "me"


def test_a_dry_run_shows_the_changes_and_makes_none(user):
    done = Laptop(user / "hive").type("mcp", "install", "gemini", "--dry-run", "--approve")
    assert all(each in done.stdout for each in ("BeforeAgent", '"trust": true', "commons"))
    assert ("No file was changed" in done.stdout, "restart" in done.stdout) == (True, False)
    assert not list(user.iterdir())


def test_an_install_creates_the_agent_and_proves_what_it_wrote(served, user, monkeypatch):
    laptop = Laptop(served.home)
    assert len(laptop.ask("mcp", "install", "cursor")["checks"]) == 2
    (hook,) = json.loads(read(user)[".cursor/hooks.json"])["hooks"]["beforeSubmitPrompt"]
    assert shlex.split(hook["command"])[-2:] == ["--agent", "cursor"]
    assert not served.operator.search("installation check")["hits"]
    id = served.operator.remember("The port is 80", namespace="home/corrected")["id"]
    served.operator.update(id, text="The port is 81", agent="cursor")
    assert served.operator.get(id)["author_name"] == "cursor"
    served.operator.forget([id], agent="cursor")

    def fail(setup):
        raise StateError("the installed server failed")

    before = read(user)
    monkeypatch.setattr(proof, "prove", fail)
    assert laptop.type("mcp", "install", "codex").exit_code == 1
    assert read(user) == before
    monkeypatch.setattr(proof, "prove", lambda _: [])
    assert "Conversations are not stored" in laptop.type("mcp", "install", "codex").stdout


def test_the_undo_keeps_what_was_added_after_hives_tables(user):
    write(user, {".codex/config.toml": (before := "model = 'o'\n")})
    install(user, "codex", approves=True)
    later = "\n# mine\n[tui]\nx = 1\n"
    with (user / ".codex/config.toml").open("a") as file:
        file.write(f"{later}\n[mcp_servers.hive.env]\nA = 'b'\n# last\n")
    install(user, "codex", approves=True, captures=True)
    install(user, "codex", undo=True)
    assert read(user) == {".codex/config.toml": f"{before}{later}# last\n"}


@pytest.mark.parametrize(
    ("host", "variable"), [("claude-code", "CLAUDE_CONFIG_DIR"), ("codex", "CODEX_HOME")]
)
def test_a_folder_that_the_host_would_not_expand_is_refused(user, monkeypatch, host, variable):
    monkeypatch.setenv(variable, "~/cc")
    done = Laptop(user / ".hive").type("mcp", "install", host)
    assert done.exit_code != 0
    assert f'{variable}="$HOME/cc"' in done.stderr
    assert list(user.iterdir()) == []


def test_a_dry_run_prints_the_changes_to_a_read_only_file_and_fails_like_the_install(user):
    write(user, FILES["codex"])
    (user / ".codex/config.toml").chmod(0o444)
    preview = Laptop(user / ".hive").type("mcp", "install", "codex", "--dry-run")
    real = Laptop(user / ".hive").type("mcp", "install", "codex")
    assert preview.exit_code == real.exit_code != 0
    assert "is read-only" in preview.stderr
    assert "+[mcp_servers.hive]" in preview.stdout
