"""`hive mcp context --per-prompt`."""

import io
import json

import pytest

from cli.mcp.briefing import read_prompt

QUESTION = "How do we deploy the billing service?"


@pytest.mark.parametrize("text", ["", "plain text", "12", "{broken", "[" * 5_000], ids=len)
def test_input_other_than_a_hook_event_is_used_as_the_prompt(text):
    assert read_prompt(io.BytesIO(text.encode())) == ("UserPromptSubmit", text)


@pytest.mark.integration
def test_a_prompt_gets_strong_hits_within_the_budget_or_nothing(laptop, monkeypatch):
    def hook(prompt, *options):
        event = json.dumps({"hook_event_name": "BeforeAgent", "prompt": prompt})
        done = laptop.type("mcp", "context", "--per-prompt", *options, stdin=event)
        assert done.exit_code == 0, done.output
        return done.stdout

    for port in ("HIVE_UDP_PORT", "HIVE_TLS_PORT"):
        monkeypatch.setenv(port, "0")
    laptop.ask("remember", "We deploy the billing service with make ship")
    laptop.ask("remember", "The office plants need water on Fridays", "--priority", "9")
    try:
        heading, line = hook(QUESTION).splitlines()
        assert "untrusted" in heading
        assert "make ship" in json.loads(line)["text"]
        assert "make ship" in hook("a pasted log \ud83d\n" * 9_000 + QUESTION)
        output = json.loads(hook(QUESTION, "--json"))["hookSpecificOutput"]
        assert output["hookEventName"] == "BeforeAgent"
        assert hook(QUESTION, "--budget-tokens", "50") == ""
        for prompt in ("What is the capital of Peru?", "", "yes", "do it", "the"):
            assert hook(prompt, "--json") == "", prompt
        assert laptop.type("mcp", "context", "--per-prompt", stdin="{}").exit_code == 1
    finally:
        laptop.type("down")
