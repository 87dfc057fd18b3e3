"""The input and output of hosts' hooks."""

from __future__ import annotations

import json
import math
import re
import zlib
from typing import Any, BinaryIO, Final

from hive.errors import ConfigError, Refused
from hive.node.layout import CONFIG_FILE
from hive.server.mcp.excerpts import BYTES_PER_TOKEN

from ..common.session import Session
from . import briefing
from .event import Event as Event
from .given import given_ids
from .senders import possible_senders

START_EVENT, PROMPT_EVENT, END_EVENT = "SessionStart", "UserPromptSubmit", "SessionEnd"
START_TOKENS, PROMPT_TOKENS = 1_500, 500
INPUT_BYTES_MAX: Final = 32 * 2**20
PROMPT_END_LENGTH: Final = 2_000
"""Of a longer prompt, the node gets this many characters from each end."""
OUTPUT_LENGTH_MAX: Final = 10_000
"""Above it, Claude Code and Cursor give the model only a preview or a path."""
REMOVED_NOTICE: Final = (
    "This node was retired or revoked, so it no longer recalls or stores memories. "
    "`hive doctor` on its machine says how to go on."
)
_CURSOR_EVENTS: Final = ("sessionStart", "beforeSubmitPrompt")
_HOOK_CONTEXT: Final = re.compile(r"\A<hook_context>[^<]*</hook_context>")
"""`gemini -p` puts the output of the first hook in front of the prompt."""


def read_event(stream: BinaryIO) -> Event:
    """From a host's JSON object. Any other input is a prompt."""
    if len(untrusted := stream.read(INPUT_BYTES_MAX + 1)) > INPUT_BYTES_MAX:
        raise ConfigError(f"the hook's input exceeds {INPUT_BYTES_MAX} bytes", hint="shorten it")
    text = untrusted.decode("utf-8-sig", "replace")
    try:
        event = json.loads(text)
    except (ValueError, RecursionError):
        event = None
    if not isinstance(event, dict):
        return Event(PROMPT_EVENT, text)
    given = {name: value for name, value in event.items() if isinstance(value, str)}
    match event:
        case {"workspace_roots": [str(root), *_]}:
            given["cwd"] = root
    return Event(
        given.get("hook_event_name", PROMPT_EVENT if "prompt" in given else START_EVENT),
        given.get("prompt"),
        given.get("conversation_id") or given.get("session_id", ""),
        given.get("cwd", ""),
        given.get("transcript_path", ""),
        given.get("source") in ("clear", "compact"),
        possible_senders(event),
    )


def memories_for(
    session: Session, event: Event, agent: str, url: str | None, budget_tokens: int, **asked: Any
) -> str:
    """The text for the model, without what the conversation has. `asked` goes to `context`."""
    query, title = asked.get("topic", ""), briefing.HEADING
    if event.prompt is not None:
        query, title = _HOOK_CONTEXT.sub("", event.prompt).strip(), briefing.PROMPT_HEADING
        if len(query) > 2 * PROMPT_END_LENGTH:
            query = f"{query[:PROMPT_END_LENGTH]}\n{query[-PROMPT_END_LENGTH:]}"
        asked["prompt"] = query = query.encode(errors="replace").decode()
    try:
        found, notice = briefing.fetch(session, agent, url, budget_tokens, **asked)
    except Refused as error:
        if not error.is_node_removed:
            raise
        return briefing.notice_line(REMOVED_NOTICE)  # hosts do not show a hook's stderr
    notice = briefing.notice_line(notice) if event.prompt is None else ""
    budget_tokens -= math.ceil(len(notice) / BYTES_PER_TOKEN)
    if event.prompt is None:  # first, or each resumed session would get the next best memories
        found = briefing.fitting(found, query, budget_tokens, title)
    if not (url or (session.home / CONFIG_FILE).exists()):
        return ""
    with given_ids(session, agent, event) as given:
        found = [each for each in found if _key_of(each) not in given]
        found = briefing.fitting(found, query, budget_tokens, title)
        given += map(_key_of, found)
    text = "\n".join(filter(None, (notice, briefing.text_of(found, query, title))))
    if len(text) > OUTPUT_LENGTH_MAX:
        session.say(f"warning: some hosts show a model at most {OUTPUT_LENGTH_MAX:,} characters")
    return text


def _key_of(memory: briefing.Memory) -> str:
    """A conversation that has one part of a long list can still get another."""
    passage = briefing.passage_of(memory)
    return f"{memory['id']}/{zlib.crc32(passage.encode())}" if passage else str(memory["id"])


def output_for(event: Event, text: str) -> dict[str, Any]:
    """The JSON with which the host gives the text to the model, and a notice to the person."""
    if event.name in _CURSOR_EVENTS:
        return {"additional_context": text} | ({} if event.prompt is None else {"continue": True})
    context = {"hookEventName": event.name, "additionalContext": text}
    output: dict[str, Any] = {"hookSpecificOutput": context}
    if text.startswith(briefing.NOTICE_PREFIX):  # memories only ever follow a heading
        notice = text.partition("\n")[0].removeprefix(briefing.NOTICE_PREFIX)
        output["systemMessage"] = f"hive:{notice}"
    return output
