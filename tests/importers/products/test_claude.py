from tests.importers.formats.helpers import MAY, texts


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
