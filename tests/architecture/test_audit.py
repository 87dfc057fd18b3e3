"""No route returns content without passing the read log (`hive/api/audit/recording.py`)."""

import inspect
import re
from pathlib import Path

from hive.api.audit.recording import OPAQUE_KEYS
from hive.api.registry import operations

ROOT = Path(__file__).parents[2]
QUOTING_KEYS = {"text", "title", "subject", "aliases", "content", "bundle", "cited", "texts"}
READS_BODIES = re.compile(r"\.body\b|body_of|content_in|text_of|\.render\.|exports\.|back_up")
DISCLOSING = {
    "backup": "`record_copy`",
    "bundle": "`Call.disclose`",
    "lineage_bundle": "`Call.disclose`",
    "outbox_list": "`Call.disclose`",
    "policy_action": "`Call.disclose`",
    "remembered": "`Call.disclose`",
    "signing_prepare": "`Call.disclose`",
    **dict.fromkeys(("subject_find", "subject_export", "subject_erase"), "`Call.disclose`"),
    "authored": "its untyped versions have `id` and `text`",
}
"""Operations that return content which their result's type does not tie to an id."""
WITHOUT_CONTENT = {
    *("policy_approve", "policy_propose", "policy_reject", "policy_retire", "policy_withdraw"),
    *("policy_history", "policy_pending", "workload_add", "workload_list", "workload_remove"),
    *("confirm_clock", "resume_writes", "take_bundle"),
}
"""The checks below suspect them, but they return no content."""


def unattributed(schema, path=""):
    """The paths of objects that quote content without naming the delta."""
    properties = schema.get("properties", {})
    quotes = QUOTING_KEYS & properties.keys()
    is_named = {"id", "ids", "links"} & properties.keys() and not quotes & OPAQUE_KEYS
    if quotes and not is_named and not path.endswith(".dates"):  # those quote the question
        yield path or "."
    for name, each in properties.items():
        yield from unattributed(each, f"{path}.{name}")
    for each in (*schema.get("anyOf", ()), *filter(None, [schema.get("items")])):
        yield from unattributed(each, path)


def test_every_operation_names_what_it_quotes_or_discloses_it():
    found = {}
    for name, operation in operations().items():
        schema = operation.result_schema
        if paths := list(unattributed(schema)):
            found[name] = paths
        elif "properties" not in schema and READS_BODIES.search(
            inspect.getsource(operation.handler)
        ):
            found[name] = "reads bodies and has an untyped result"
    unlisted = {k: v for k, v in found.items() if k not in DISCLOSING and k not in WITHOUT_CONTENT}
    assert not unlisted, "put `id` beside the content, or use `Call.disclose` and list it here"
    assert {*DISCLOSING, *WITHOUT_CONTENT} <= operations().keys()


def test_only_the_dispatcher_runs_handlers_and_no_interface_reads_the_store():
    def matching(pattern, *folders):
        files = (file for folder in folders for file in (ROOT / folder).rglob("*.py"))
        return sorted(str(x.relative_to(ROOT)) for x in files if re.search(pattern, x.read_text()))

    assert matching(r"\.handler\(", "hive/api", "hive/server", "hive/client", "cli") == [
        "hive/api/service.py"
    ]
    assert not matching(r"node\.(store|recaller|indexer|graph)\b", "hive/server", "hive/client")
