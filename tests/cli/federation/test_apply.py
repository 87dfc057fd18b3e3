"""`hive apply` and `hive org entry`: their output and exit codes."""

import json
from pathlib import Path

from tests.support.node.node_world import address

AGENT = 'agents.scribe = { allow = ["acme/notes=recall"], token = true }\n'


def test_a_file_is_printed_edited_accepted_and_applied(world):
    world.start()
    file = Path("federation.toml")
    file.write_text(world.type("acme", "apply --print").stdout)
    assert not world.ask("acme", f"apply {file}")["changed"]

    entry = world.type("bell", "org entry bell --invited-by acme").stdout
    assert world.ask("bell", "org entry bell")["id"] in entry
    file.write_text(file.read_text() + AGENT + entry)
    planned = world.type("acme", f"apply {file} --dry-run --secrets out --json")
    digest = json.loads(planned.stdout)["digest"]
    assert planned.exit_code == 9
    world.fails("acme", f"apply {file} --secrets out", 3, f"pass --accept {digest}")
    world.fails("acme", f"apply {file} --accept {digest[:-4]}", 3, "nothing was signed")
    assert not world.ask("acme", "invite --list")["invites"]

    listen = address()
    outputs = []
    for home in ("acme", "bell", "acme", "bell"):
        options = f"--listen {listen} --set outbox=true" if home == "bell" else "--secrets out"
        done = world.type(home, f"apply {file} --accept {digest} {options}")
        outputs.append((done.exit_code, done.output))
    assert [code for code, _ in outputs] == [8, 8, 0, 8], outputs
    assert "member bell: bell must apply" in outputs[0][1]
    assert "this node: it is not running" in outputs[3][1]
    assert Path("out/scribe.token").read_text().strip() not in str(outputs)
    world.up("bell")
    world.settle()
    assert world.nodes["bell"].settings.outbox
    assert not world.ask("bell", f"apply {file}")["changed"]

    file.write_text(file.read_text().replace("acme/notes", "acme"))
    world.fails("acme", f"apply {file}", 2, "has changed since this home accepted revision 1")
    world.fails("acme", "org entry bell", 2, "belongs to acme")
    world.fails("nobody", f"apply {file}", 2, "hive org entry")


def test_a_terminal_shows_the_file_and_asks(world, monkeypatch):
    world.start()
    Path("federation.toml").write_text(world.type("acme", "apply --print").stdout + AGENT)
    monkeypatch.setattr("cli.common.session._is_person", lambda: True)
    line = "apply federation.toml --secrets out"
    declined = world.type("acme", line, stdin="n\n")
    assert (declined.exit_code, Path("out").exists()) == (3, False)
    assert "agent scribe, with a token: acme/notes=recall" in declined.stderr
    assert world.type("acme", line, stdin="y\n").exit_code == 0
    assert Path("out/scribe.token").exists()
