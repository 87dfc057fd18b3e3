"""Other products' exports: what they display is imported, and what does not fit is reported."""

import json
from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.importers import model
from hive.importers.files import files_of, read_all
from hive.importers.formats import markdown
from tests.importers.products.helpers import lines

CASES = Path(__file__).parents[4] / "shared/cases/agents"
MAY = 1_714_521_600_000  # 2024-05-01


def texts(document):
    return [item.text for item in document.items]


@pytest.mark.skipif(not CASES.is_dir(), reason="../shared/cases/agents is absent")
@pytest.mark.parametrize(
    ("name", "count", "dated_count"),
    [
        ("mem0-results.json", 3, 3),
        ("claude-export", 5, 3),
        ("claude-code-session.jsonl", 2, 2),
        ("observation-objects.jsonl", 1, 1),
        ("day-first.jsonl", 1, 1),
        ("one-empty-text.jsonl", 1, 0),
    ],
)
def test_the_shared_cases(name, count, dated_count):
    documents, _ = read_all({path: path.name for path in files_of(CASES / name)[0]})
    items = [item for document in documents for item in document.items]
    assert (len(items), sum(bool(item.created_at_ms) for item in items)) == (count, dated_count)


def test_mem0_keeps_users_categories_and_relations(parsed):
    memory = {"id": "1", "memory": "Keeps bees", "categories": ["hobby"], "user_id": "Ann"}
    relation = {"source": "ann", "relationship": "keeps", "target": "bees"}
    document = parsed("a.json", {"results": [memory], "relations": [relation]})
    (item,) = document.items
    assert item.tags == ("hobby",)
    assert json.loads(item.metadata) == {"import_id": "mem0/1", "user_id": "Ann"}
    assert [fact[:3] for fact in document.links] == [("ann", "keeps", "bees")]


def test_a_transcript_keeps_only_displayed_text(parsed):
    def entry(role, content, **more):
        return {"type": role, "sessionId": "s", "message": {"content": content}, **more}

    document = parsed(
        "a.jsonl",
        lines(
            {"type": "queue-operation", "sessionId": "s", "content": "Why?"},
            entry("user", "Caveat", isMeta=True),
            entry("user", "<system-reminder>x</system-reminder>Why?", timestamp="2024-05-01"),
            entry("assistant", [{"type": "tool_use"}, {"type": "text", "text": "Frost."}]),
            entry("user", [{"type": "tool_result", "content": "secret"}]),
            {"type": "system", "sessionId": "s", "content": "Compacted"},
        )
        + '\n{"type": "user", "sess',
    )
    assert texts(document) == ["Why?", "Frost."]
    assert document.items[0].created_at_ms == MAY
    assert texts(parsed("b.jsonl", lines({"type": "user", "sessionId": "s", "text": "a"}))) == ["a"]


def test_chats_leave_out_hidden_text(parsed):
    def node(text, **more):
        return {"message": {"author": {"role": "assistant"}, "content": {"parts": [text]}, **more}}

    shown = 'Ask \ue200entity\ue202["x","Ada"]\ue201.\ue200cite\ue202turn0\ue201【3†source】'
    mapping = {
        "a": node("search()", recipient="web"),
        "b": node("context", metadata={"is_visually_hidden_from_conversation": True}),
        "c": node(shown, recipient="all"),
    }
    document = parsed("a.json", [{"title": "t", "mapping": mapping}])
    assert (texts(document), document.left_out) == (["Ask Ada."], {"hidden message": 2})
    message = {"sender": "assistant", "text": "not supported", "content": [{"type": "tool_use"}]}
    assert texts(parsed("b.json", [{"chat_messages": [message]}])) == []


def test_claude_memories_keep_their_headings_and_projects(parsed):
    export = {"conversations_memory": "**Work**\n\nKeeps bees.", "project_memories": {"p": "June."}}
    assert [(item.text, item.metadata) for item in parsed("a.json", [export]).items] == [
        ("Work\n\nKeeps bees.", ""),
        ("June.", '{"project_id":"p"}'),
    ]


def test_an_oversized_field_is_invalid_except_in_a_source_that_has_had_one(parsed):
    large = {
        "id": "a",
        "content": "large",
        "title": "蜂" * 400,
        "tags": [f"{number}" for number in range(50)],
        "metadata": {"blob": "x" * 60_000, "scope": "private"},
        "expires_at": "2024-05-01",
    }
    link = {"source_id": "a", "relation": "r", "target_id": "a"}
    ended = link | {"valid_from": "2024-05-02", "valid_until": "2024-05-01"}
    export = {"memories": [large, {"content": ""}], "links": [ended, link]}
    with pytest.raises(ConfigError, match=r"a.json:1: memory 1: .* title over 1,024 bytes"):
        parsed("a.json", export)
    with pytest.raises(ConfigError, match="link 1: valid_until"):
        parsed("a.json", export, rules=model.Rules.INHERITED)
    document = parsed("a.json", export, rules=model.Rules.INHERITED, skips_invalid=True)
    (item,) = document.items
    assert (item.title, len(item.tags), item.valid_until_ms) == ("蜂" * 341, 32, MAY)
    assert item.import_id == "ai-memory/a"
    assert (len(document.memory_links), document.left_out.total()) == (1, 5)
    entity = {"name": "Hive", "entityType": "x" * 200, "observations": ["Hums"]}
    with pytest.raises(ConfigError, match="tag over 128 bytes"):
        parsed("b.json", entity)
    document = parsed("c.jsonl", lines({"text": None}, {"text": "a"}, {}, {"text": " "}))
    assert (texts(document), len(document.left_out)) == (["a"], 3)


@pytest.mark.parametrize(
    ("first", "count"), [(",kg,date", 2), ("(name),[kg],", 2), ("Cal,unknown,", 3), ("Cal,,", 3)]
)
def test_a_row_of_units_is_reported(parsed, first, count):
    document = parsed("a.csv", f"Hive,Weight,Date\n{first}\nAda,31,2024-05-01\nBo,2.5,2024-05-02")
    assert len(document.items) == count
    assert any("units" in reason for reason in document.left_out) == (count == 2)


def test_a_small_file_cannot_expand_without_bound(parsed, monkeypatch):
    aliases = "a: &a " + "x" * 400 + "\nb: [" + "*a," * 100 + "]"
    assert texts(parsed("a.md", f"---\n{aliases}\n---\nc")) == [aliases, "c"]
    heading = "h" * 1_000
    assert texts(parsed("b.md", f"# {heading}\na")) == [heading, f"{heading[:300]}\n\na"]
    repeated = parsed("c.md", f"---\na: {'x' * 16_000}\n---\n" + "a\n\n" * 5_000)
    assert len(repeated.items) == 5_001
    assert not any(item.metadata for item in repeated.items)
    with pytest.raises(ConfigError, match="times as large"):
        markdown.read(model.Document(Path(), "e.md", room=9_000), f"# {heading}\n" + "a\n\n" * 50)
    monkeypatch.setattr(model, "ITEM_COUNT_MAX", 2)
    with pytest.raises(ConfigError, match="more than 2 memories"):
        parsed("d.json", ["a", "b", "c"])
