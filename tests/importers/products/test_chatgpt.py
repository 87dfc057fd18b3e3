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


def test_chatgpt_keeps_the_text_that_its_markers_display(parsed):
    markers = [
        'product_entity\ue202["turn0product1","Kestrel K2"]',
        "link_title\ue202the guide\ue202turn0search1",
        'genui\ue202{"math_block":{"content":"Q = v A"}}',
        "cite\ue202turn0search2",
        'image_group\ue202{"query":["valves"]}',
    ]
    text = "|".join(f"\ue200{marker}\ue201" for marker in markers)
    mapping = {"a": {"message": {"author": {"role": "assistant"}, "content": {"parts": [text]}}}}
    document = parsed("a.json", [{"id": "c", "current_node": "a", "mapping": mapping}])
    assert document.items[0].text == "Kestrel K2|the guide|Q = v A||"
    assert list(document.left_out) == ["ChatGPT's `image_group` marker"]
