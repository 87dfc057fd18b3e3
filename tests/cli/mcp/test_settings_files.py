import os
import tomllib

import pytest

from tests.cli.mcp.helpers import install, read, write
from tests.support.cli.shell import Laptop


@pytest.mark.parametrize(
    "config",
    [
        "mcp_servers = {other = {command = 'x'}}\n",
        "mcp_servers.other.command = 'x'\nmodel = 'o'",
        "[mcp_servers.a]\ncommand = 'x'\n[tui]\n[mcp_servers.b]\ncommand = 'y'\n",
        "[[hooks.Stop]]\n[[hooks.Stop.hooks]]\ncommand = 'x'\n",
        "notes = '''\n[mcp_servers.hive]\n# text\n'''\n",
    ],
)
def test_every_layout_of_toml_is_edited(user, config):
    write(user, {".codex/config.toml": config})
    install(user, "codex", approves=True)
    assert tomllib.loads(read(user)[".codex/config.toml"])["mcp_servers"]["hive"]["required"]
    install(user, "codex", undo=True)
    assert tomllib.loads(read(user)[".codex/config.toml"]) == tomllib.loads(config)


@pytest.mark.parametrize(
    ("host", "name", "content", "expected"),
    [
        ("gemini", ".gemini/settings.json", '{\n"a": 1\n"b": 2}', "line 3"),
        ("gemini", ".gemini/settings.json", '{\n"a": [1, /* open', "line 2"),
        ("gemini", ".gemini/settings.json", b'{\n"a": "\xe9"}', "line 2"),
        ("gemini", ".gemini/settings.json", '{"hooks": []}', "`hooks` is not an object"),
        ("cursor", ".cursor/hooks.json", "[]", "line 1"),
        ("codex", ".codex/config.toml", "a = 1\nb = \n", "line 2"),
        ("codex", ".codex/config.toml", "a = 1\nb = [", "line 2"),
        ("codex", ".codex/hooks.json", "{} x", "line 1"),
        ("opencode", ".config/opencode/plugins/hive.js", "// mine", "another plugin"),
    ],
)
def test_a_file_that_does_not_parse_stops_the_install_before_any_change(
    user, host, name, content, expected
):
    write(user, {name: content})
    before = (user / name).read_bytes()
    done = Laptop(user / "hive").type("mcp", "install", host)
    assert (done.exit_code, name in done.stderr, expected in done.stderr) == (2, True, True)
    assert [each.read_bytes() for each in user.rglob("*") if each.is_file()] == [before]


def test_a_write_keeps_the_link_and_mode_and_a_failed_one_keeps_the_content(user, monkeypatch):
    write(user, {"dotfiles/mcp.json": '{"a": 1}', ".cursor/hooks.json": "{}"})
    (target := user / "dotfiles/mcp.json").chmod(0o640)
    (user / ".cursor/mcp.json").symlink_to(target)
    install(user, "cursor")
    assert ("hive" in target.read_text(), target.stat().st_mode & 0o777) == (True, 0o640)
    before = read(user)
    monkeypatch.setattr(os, "fsync", lambda _: os.close(-1))
    with pytest.raises(OSError, match="descriptor"):
        install(user, "cursor", undo=True)
    assert read(user) == before
