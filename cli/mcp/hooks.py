"""The input and output of hosts' hooks."""

from __future__ import annotations

import json
import math
import re
import zlib
from typing import TYPE_CHECKING, Any, BinaryIO, Final, NamedTuple

from hive.decoding import decode_text
from hive.errors import ConfigError, Refused
from hive.node.layout import CONFIG_FILE
from hive.server.mcp.excerpts import BYTES_PER_TOKEN

from ..common.session import Session
from . import briefing
from .event import Event
from .given import defer_opening, given_ids, lacks_opening
from .hosts import COMPRESSION_EVENT
from .senders import possible_senders

if TYPE_CHECKING:
    from hive.node.projects.repositories import Repository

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
_GENERATED_PROMPT: Final = re.compile(
    r"\s*(Another Claude session sent a message:\s*)?"
    r"<(task-notification|(agent|teammate|cross-session)-message)[\s>]"
)
"""Claude Code submits the end of a background task, and another agent's message, as a prompt."""


def read_event(stream: BinaryIO) -> Event:
    """From a host's JSON object. Any other input is a prompt."""
    if len(untrusted := stream.read(INPUT_BYTES_MAX + 1)) > INPUT_BYTES_MAX:
        raise ConfigError(f"the hook's input exceeds {INPUT_BYTES_MAX} bytes", hint="shorten it")
    text = decode_text(untrusted, errors="replace")
    try:
        event = json.loads(text)
    except ValueError, RecursionError:
        event = None
    if not isinstance(event, dict):
        return Event(PROMPT_EVENT, text)
    given = {name: value for name, value in event.items() if isinstance(value, str)}
    match event:
        case {"workspace_roots": [str(root), *_]}:
            given["cwd"] = root
    name = given.get("hook_event_name", PROMPT_EVENT if "prompt" in given else START_EVENT)
    is_compressing = name == COMPRESSION_EVENT and given.get("trigger") == "manual"
    return Event(
        name,
        given.get("prompt"),
        given.get("conversation_id") or given.get("session_id", ""),
        given.get("cwd", ""),
        given.get("transcript_path", ""),
        is_compressing or given.get("source") in ("clear", "compact"),
        possible_senders(event),
        given.get("source") == "resume",
        given.get("source") != "fork" and not _GENERATED_PROMPT.match(given.get("prompt", "")),
    )


class _Section(NamedTuple):
    """The node's answer for the start of a conversation, or for a prompt."""

    is_opening: bool
    memories: list[briefing.Memory]
    query: str
    title: str
    budget_tokens: int
    notice: str


def memories_for(
    session: Session, event: Event, agent: str, url: str | None, budget_tokens: int, **asked: Any
) -> str:
    """The text for the model, without what the conversation has. `asked` goes to `context`."""
    return _answer(session, event, agent, url, {event.prompt: budget_tokens}, asked)


def project_memories_for(
    session: Session, event: Event, agent: str, repository: Repository | None
) -> str:
    """The same for an installed hook. A prompt also gets the opening, if the host has lost it."""
    if event.is_resuming and event.senders == {"gemini"} and defer_opening(session, agent, event):
        return ""
    budgets: dict[str | None, int] = {}
    if event.prompt is None or lacks_opening(session, agent, event):
        budgets[None] = START_TOKENS
    if event.prompt is not None:
        budgets[event.prompt] = PROMPT_TOKENS
    return _answer(session, event, agent, None, budgets, {"repository": repository})


def _answer(
    session: Session,
    event: Event,
    agent: str,
    url: str | None,
    budgets: dict[str | None, int],
    asked: dict[str, Any],
) -> str:
    """`budgets` has the tokens of each section, by its prompt. None is the opening."""
    if not event.wants_memories:
        return ""
    try:
        sections = [
            _fetch(session, agent, url, prompt, budget_tokens, **asked)
            for prompt, budget_tokens in budgets.items()
        ]
    except Refused as error:
        if not error.is_node_removed:
            raise
        return briefing.notice_line(REMOVED_NOTICE)  # hosts do not show a hook's stderr
    if not (url or (session.home / CONFIG_FILE).exists()):
        return ""
    parts = []
    with given_ids(session, agent, event) as given:
        for section in sections:
            found = [each for each in section.memories if _key_of(each) not in given]
            found = briefing.fitting(found, section.query, section.budget_tokens, section.title)
            given.add(map(_key_of, found), is_opening=section.is_opening)
            parts += [section.notice, briefing.text_of(found, section.query, section.title)]
    text = "\n".join(filter(None, parts))
    if len(text) > OUTPUT_LENGTH_MAX:
        session.say(f"warning: some hosts show a model at most {OUTPUT_LENGTH_MAX:,} characters")
    return text


def _fetch(
    session: Session,
    agent: str,
    url: str | None,
    prompt: str | None,
    budget_tokens: int,
    **asked: Any,
) -> _Section:
    if prompt is not None:
        query = _HOOK_CONTEXT.sub("", prompt).strip()
        if len(query) > 2 * PROMPT_END_LENGTH:
            query = f"{query[:PROMPT_END_LENGTH]}\n{query[-PROMPT_END_LENGTH:]}"
        query = query.encode(errors="replace").decode()
        found, _ = briefing.fetch(session, agent, url, budget_tokens, prompt=query, **asked)
        return _Section(False, found, query, briefing.PROMPT_HEADING, budget_tokens, "")
    query = asked.get("topic", "")
    found, notice = briefing.fetch(session, agent, url, budget_tokens, **asked)
    notice = briefing.notice_line(notice)
    budget_tokens -= math.ceil(len(notice) / BYTES_PER_TOKEN)
    # Cut before the given ones are removed, or each resumed session would get the next best.
    found = briefing.fitting(found, query, budget_tokens, briefing.HEADING)
    return _Section(True, found, query, briefing.HEADING, budget_tokens, notice)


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
