"""A terminal asks which member a shared name means."""

from tests.support.cli.shell import Laptop


def test_a_terminal_asks_once_and_revokes_the_chosen_member(tmp_path, monkeypatch):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init", "--name", "app")
    agent = laptop.ask("agent", "issue", "app", "--allow", "home=all")
    monkeypatch.setattr("cli.common.session._is_person", lambda: True)

    assert "members are named" not in laptop.type("token", "create", "--agent", "app").stderr
    assert laptop.type("revoke", "app", stdin="").exit_code
    done = laptop.type("revoke", "app", stdin="3\n2\ny\n")
    assert done.exit_code == 0, done.stderr
    assert done.stderr.count("2 members are named app") == 1
    assert f"2. app#{agent['inception'][:8]}, this node's agent app" in done.stderr
    assert agent["inception"][:12] in done.stdout
