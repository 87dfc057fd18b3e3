from tests.importers.formats.helpers import MAY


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
