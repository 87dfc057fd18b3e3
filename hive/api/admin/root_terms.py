"""Decides whether a request for a new root asks for nothing that the present root lacks."""

from __future__ import annotations

import shlex
from typing import Final

from hive.errors import StateError
from hive.federation.renewal import ENDING_DIVISOR
from hive.federation.requests import Request
from hive.federation.unattended import holders_of
from hive.node.monitoring.federation.thefts import has_stolen_root_key
from hive.node.monitoring.resources.key_backups import signing_findings
from hive.node.node import Node
from hive.node.reporting.findings import Code
from hive.trust.records import ROOT_LIFE_MS, RootRecord

RENEWAL_DUE_MS: Final = ROOT_LIFE_MS // ENDING_DIVISOR
"""With 100 days left, `hive doctor` reports `root_ending`."""


def is_satisfied(request: Request, root: RootRecord) -> bool:
    """Whether the root has these holders and this threshold, and does not expire soon."""
    has_terms = (request.holders, request.threshold) == (holders_of(root), root.threshold)
    return has_terms and root.not_after_ms - request.at_ms > RENEWAL_DUE_MS


def require_no_renewal_wanted(node: Node, request: Request, pending_at: list[str]) -> None:
    """Raises `StateError` if the operator may expect the unchanged terms to replace the keys.

    `pending_at` names the organisations that have a pending request with these terms.
    """
    terms = shlex.join([*request.holders, "--threshold", str(request.threshold)])
    command = f"`hive org holders {terms} --renew`"
    outdated = Code.ROOT_KEY_OUTDATED.label
    if has_stolen_root_key(node.trust):
        problem = "a root key is reported as stolen"
        hint = f"follow `hive doctor`; {command} replaces the keys"
    elif any(finding["code"] == outdated for finding in signing_findings(node)):
        problem = "this node's root key is outdated"
        hint = f"recover it as `hive doctor` says; then {command} replaces the keys"
    elif pending_at:
        problem = f"a renewal of the root is pending at {', '.join(pending_at)}"
        hint = f"approve it with {command}, or run `hive org reject root`"
    else:
        return
    raise StateError(
        f"no key changed: these are the root's present terms, but {problem}", hint=hint
    )
