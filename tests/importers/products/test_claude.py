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


def test_claude_leaves_out_the_messages_that_an_edit_replaced(parsed):
    tree = [("monday", "root"), ("noted", "monday"), ("tuesday", "root"), ("fine", "tuesday")]
    messages = [{"uuid": id, "parent_message_uuid": parent, "text": id} for id, parent in tree]
    chat = {"uuid": "c", "current_leaf_message_uuid": "fine", "chat_messages": messages}
    document = parsed("a.json", [chat])
    assert [(x.text, x.source[-1]) for x in document.items] == [("tuesday", "3"), ("fine", "4")]
    assert document.left_out == {"message on an abandoned branch": 2}
    for message in messages:
        del message["parent_message_uuid"]
    assert len(parsed("a.json", [chat]).items) == 4
