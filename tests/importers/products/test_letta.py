import json


def test_an_agent_file_gives_its_blocks_and_json_under_another_suffix_is_reported(parsed):
    blocks = [{"label": "human", "value": "Prefers rye"}, {"label": "notes", "value": ""}]
    content = json.dumps({"agents": [{}], "blocks": blocks, "tools": [{"source_code": "pass"}]})
    document = parsed("a.af", content)
    assert [(item.title, item.text) for item in document.items] == [("human", "Prefers rye")]
    assert "field `tools`" in document.left_out
    assert "*.json" in "".join(parsed("a.dump", content).left_out)
