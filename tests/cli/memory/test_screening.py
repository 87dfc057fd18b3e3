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


def test_skip_invalid_leaves_out_a_row_with_a_credential_and_keeps_its_record(laptop, tmp_path):
    def load(*rows, flags=()):
        table.write_text("\n".join(["id,text", *rows, ""]))
        return laptop.type("import", str(table), "-n", "commons", "--sync", "--yes", *flags)

    def texts():
        return sorted(each["text"] for each in laptop.ask("list", "-n", "commons")["memories"])

    table = tmp_path / "a.csv"
    assert not load("1,Pumps", "2,Valves", "3,Seals").exit_code
    rows = "1,Pumps", f"2,Valves {TOKEN}", "3,New seals", f"4,{TOKEN}", "5,Filters"
    assert "`--skip-invalid`" in load(*rows).stderr
    assert texts() == ["Pumps", "Seals", "Valves"]
    done = load(*rows, flags=["--skip-invalid"])
    assert "a.csv:3: it has what looks like a GitHub token" in " ".join(done.output.split())
    assert TOKEN not in done.output
    assert texts() == ["Filters", "New seals", "Pumps", "Valves"]
    assert not load("1,Pumps", "2,New valves", "3,New seals", "4,Keys", "5,Filters").exit_code
    assert texts() == ["Filters", "Keys", "New seals", "New valves", "Pumps"]


def test_skip_invalid_leaves_out_a_link_or_a_json_record_but_no_paragraph(laptop, tmp_path):
    def load(name, text, *command):
        (tmp_path / name).write_text(text)
        return laptop.type(*command, str(tmp_path / name), "-n", "commons", "--skip-invalid")

    assert load("a.md", f"harmless\n\n{TOKEN}", "import").exit_code
    for done in (
        load("b.csv", f"subject,relation,object\na,b,c\nci,uses,{TOKEN}\n", "kg", "import"),
        load("c.jsonl", f'{{"text": "d", "source": "{TOKEN}"}}\n{{"text": "e"}}\n', "import"),
    ):
        assert not done.exit_code
        assert "it has what looks like a GitHub token" in " ".join(done.output.split())
        assert TOKEN not in done.output
        assert "already known" not in done.output
    assert len(laptop.ask("kg", "query", "a")["links"]) == 1
    assert [each["text"] for each in laptop.ask("list", "-n", "commons")["memories"]] == ["e"]


def test_commons_stores_a_file_name_that_ends_like_a_prefix(laptop):
    text = f"The backup is archive_{'0123abcd' * 8}.tar.gz"
    assert not laptop.ask("remember", text, "-n", "commons").get("warnings")
