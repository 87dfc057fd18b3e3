"""Each format is read completely, or rejected with its place named."""

import json

import pytest

from hive.errors import ConfigError

MAY = 1_714_521_600_000  # 2024-05-01


def texts(document):
    return [item.text for item in document.items]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("Bees\n====\n\nHum.\n\n***\n\n## F#\nPipes.", ["Bees\n\nHum.", "Bees > F#\n\nPipes."]),
        ("- ```\n  a\n\n  ```\n# B\nc", ["- ```\n  a\n\n  ```", "B\n\nc"]),
        ("[a]: /b\n\n> # quoted", ["[a]: /b", "> # quoted"]),
        ("---\nphone: 0123\n---", ["phone: 0123"]),
        ("---\na: b: [\n---\nc", ["a: b: [", "c"]),
        ("---\n\nNote: this\n\n---\nc", ["Note: this", "c"]),
        ("```\nopen\n\n", ["```\nopen"]),
        ("", []),
    ],
)
def test_markdown_keeps_all_text(parsed, content, expected):
    assert texts(parsed("a.md", content)) == expected


def test_nested_front_matter_stays_metadata_unless_it_is_too_deep(parsed):
    matter = "metadata:\n  type: feedback\nauthors:\n  - name: Ann\nloop: " + "[" * 40 + "]" * 40
    document = parsed("a.md", f"---\n{matter}\n---\nKeep replies short.")
    note, properties = (each.as_changes() for each in document.items)
    assert note["metadata"] == {"metadata": {"type": "feedback"}, "authors": [{"name": "Ann"}]}
    assert properties["text"] == "a\n\nmetadata.type: feedback\nauthors: name: Ann"
    assert list(document.left_out) == ["front matter `loop`, which is too large or too deep"]


def test_front_matter_becomes_fields(parsed):
    matter = "title: Hive 3\n# draft\ntags:\n  - no\n  - 2024\ndate: 2024-05-01\nyard: east"
    item, properties = parsed("a.md", f"---\n{matter}\n---\nSwarmed.").items
    assert properties.text == "a\n\nyard: east"
    assert (item.text, item.source, item.tags) == ("Swarmed.", "a.md:10", ("no", "2024"))
    assert (item.title, item.created_at_ms, item.metadata) == ("Hive 3", MAY, '{"yard":"east"}')


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
def test_a_byte_order_mark_selects_the_encoding(parsed, encoding):
    assert texts(parsed("a.txt", "Crème\r\n\r\n蜂", encoding)) == ["Crème", "蜂"]


@pytest.mark.parametrize("separator", ["\n", " ", ""])
def test_long_text_is_cut_without_loss(parsed, separator):
    text = separator.join(f"蜂蜜{number}" for number in range(1, 9_000))
    document = parsed("a.log", text)
    assert separator.join(texts(document)) == text
    if separator == "\n":
        assert all(item.source == f"a.log:{item.text.split()[0][2:]}" for item in document.items)


@pytest.mark.parametrize("date", ["2024-05-01T02:00+02:00", "1 May 2024", MAY, MAY / 1_000])
def test_records_keep_dates_and_other_fields(parsed, date):
    document = parsed("a.json", [{"content": "a", "createdAt": date, "valid_from": date, "x": 1}])
    assert [(item.created_at_ms, item.valid_from_ms) for item in document.items] == [(MAY, MAY)]
    assert (document.items[0].metadata, document.left_out) == ('{"x":1}', {})


@pytest.mark.parametrize("delimiter", ",;\t|")
def test_tables(parsed, delimiter):
    table = 'Hives\n\nText~Tags~Date~Yard\n"a, ""b""\nc"~"x;y"~01.05.2024~east\n~~~\n'
    (item,) = parsed("a.csv", table.replace("~", delimiter)).items
    assert (item.text, item.tags, item.source) == ('a, "b"\nc', ("x", "y"), "a.csv:4")
    assert (item.created_at_ms, item.metadata) == (MAY, '{"Yard":"east"}')
    plain = parsed("b.csv", "Name~Hives\nAda~3".replace("~", delimiter))
    assert texts(plain) == ["Name: Ada\nHives: 3"]


@pytest.mark.parametrize("rows", ["a,01/05/2024\nb,13/05/2024", "a,5/1/2024\nb,5/13/2024"])
def test_a_pasted_table_with_grouped_columns_and_local_dates(parsed, rows):
    document = parsed("a.csv", f"```csv\nNote,,More\ntext,date,tags\n{rows}\n```\n")
    assert (texts(document), document.items[0].created_at_ms) == (["a", "b"], MAY)


def test_chatgpt_follows_the_displayed_branch(parsed):
    def node(parent, role, *parts):
        message = {"author": {"role": role}, "content": {"parts": parts}, "create_time": MAY / 1e3}
        return {"parent": parent, "message": message}

    mapping = {
        "new": node("ask", "assistant", "A drone."),
        "old": node("ask", "assistant", "A wasp."),
        "ask": node("root", "user", {"asset_pointer": "x"}, "What is it?"),
        "root": {"message": None},
    }
    document = parsed("a.json", [{"id": "c", "current_node": "new", "mapping": mapping}])
    assert [(item.text, item.source, item.tags, item.created_at_ms) for item in document.items] == [
        ("What is it?", "chatgpt/c#1", ("user",), MAY),
        ("A drone.", "chatgpt/c#2", ("assistant",), MAY),
    ]
    assert document.left_out.total() == 2


def test_claude_reads_blocks_and_attachments(parsed):
    attachment = {"file_name": "w.txt", "extracted_content": "31 kg"}
    messages = [
        {"sender": "human", "text": "Enough?", "attachments": [attachment]},
        {
            "sender": "assistant",
            "content": [{"type": "thinking"}, {"type": "text", "text": "Yes."}],
        },
    ]
    chat = {"uuid": "c", "name": "Winter", "created_at": "2024-05-01", "chat_messages": messages}
    document = parsed("a.json", [chat])
    assert texts(document) == ["Enough?", "w.txt\n\n31 kg", "Yes."]
    assert {(item.title, item.created_at_ms) for item in document.items} == {("Winter", MAY)}


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.json", {"theme": "dark"}),
        ("a.json", [1]),
        pytest.param("a.json", "[" * 100_000, id="deep"),
        ("a.json", {"current_node": "a", "mapping": {"a": {"parent": "a"}}}),
        ("a.json", {"chat_messages": [3]}),
        ("a.json", {"name": "\ud800", "observations": []}),
        ("a.json", {"text": "a", "valid_from": "2024-05-01", "valid_until": "2023-05-01"}),
        ("a.csv", "text,valid_from\na,01/02/2024"),
        ("a.csv", 'text,tags\n"a,b\nc,d'),
        ("a.csv", "text,tags\na,b,c"),
        ("a.zip", "PK\3\4"),
    ],
)
def test_bad_input_names_the_file(parsed, name, content):
    with pytest.raises(ConfigError, match=name):
        parsed(name, content)


def test_an_agent_file_gives_its_blocks_and_json_under_another_suffix_is_reported(parsed):
    blocks = [{"label": "human", "value": "Prefers rye"}, {"label": "notes", "value": ""}]
    content = json.dumps({"agents": [{}], "blocks": blocks, "tools": [{"source_code": "pass"}]})
    document = parsed("a.af", content)
    assert [(item.title, item.text) for item in document.items] == [("human", "Prefers rye")]
    assert "field `tools`" in document.left_out
    assert "*.json" in "".join(parsed("a.dump", content).left_out)


def test_a_transcript_has_queued_prompts_and_no_background_output(parsed):
    queued = {"type": "queued_command", "commandMode": "prompt", "prompt": "Keep the tags"}
    entries = [
        {"type": "user", "message": {"content": "<task-notification>3 ok</task-notification>"}},
        {"type": "user", "origin": {"kind": "task-notification"}, "message": {"content": "done"}},
        {"type": "attachment", "attachment": queued},
        {"type": "attachment", "attachment": queued | {"commandMode": "task-notification"}},
    ]
    lines = "\n".join(json.dumps({"sessionId": "s", **each}) for each in entries)
    assert [(x.text, x.tags) for x in parsed("t.jsonl", lines).items] == [
        ("Keep the tags", ("user",))
    ]
