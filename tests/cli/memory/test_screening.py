"""Credential screening in commands and imports."""

TOKEN = "ghp_" + "aB3" * 12


def test_an_import_names_the_line_and_a_refused_one_writes_nothing(laptop, tmp_path, monkeypatch):
    (notes := tmp_path / "a.md").write_text("".join(f"note {n}\n\n" for n in range(300)) + TOKEN)
    (links := tmp_path / "b.csv").write_text(f"subject,relation,object\na,b,c\nci,uses,{TOKEN}\n")
    commands = {
        ("import", str(notes)): "a GitHub token in a.md:601",
        ("kg", "import", str(links)): "a GitHub token in link 2",
        ("kg", "link", "cd", "uses", TOKEN): "a GitHub token",
        ("remember", laptop.ask("token", "create", "--agent", "me")["token"]): "a hive token",
    }
    for prefix in ("home", "commons"):
        assert not laptop.ask("log")["entries"]
        monkeypatch.setenv("HIVE_REFUSE_CREDENTIALS", prefix)
        for words, finding in commands.items():
            done = laptop.type(*words)
            assert finding in " ".join(done.stderr.split())
            assert bool(done.exit_code) == (prefix == "home")
            assert TOKEN not in done.output


def test_commons_refuses_a_credential_even_without_partners(laptop, tmp_path):
    (notes := tmp_path / "a.md").write_text(f"harmless\n\n{TOKEN}")
    for words in (("remember", TOKEN), ("import", str(notes))):
        done = laptop.type(*words, "-n", "commons/ops")
        assert (bool(done.exit_code), "refuses credentials" in done.stderr) == (True, True)
    assert not laptop.ask("log")["entries"]
