import json


def test_a_transcript_has_queued_prompts_and_no_background_output(parsed):
    queued = {"type": "queued_command", "commandMode": "prompt", "prompt": "Keep the tags"}
    entries = [
        {"type": "user", "message": {"content": "<task-notification>3 ok</task-notification>"}},
        {"type": "user", "origin": {"kind": "task-notification"}, "message": {"content": "done"}},
        {"type": "user", "message": {"content": '<agent-message from="a">Hi</agent-message>'}},
        {"type": "user", "message": {"content": "<teammate-message>Hi</teammate-message>"}},
        {"type": "attachment", "attachment": queued},
        {"type": "attachment", "attachment": queued | {"commandMode": "task-notification"}},
    ]
    lines = "\n".join(json.dumps({"sessionId": "s", **each}) for each in entries)
    assert [(x.text, x.tags) for x in parsed("t.jsonl", lines).items] == [
        ("Keep the tags", ("user",))
    ]
