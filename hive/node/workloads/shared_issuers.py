"""Warns of rules that admit other customers of a public issuer, who choose their own audience."""

from __future__ import annotations

import re
from typing import Final

from hive.node.workloads.claims import by_name
from hive.node.workloads.rules import Rule

_SHARED: Final = (
    (r"accounts\.google\.com", ("hd", "email", "azp")),
    (
        r"token\.actions\.githubusercontent\.com",
        ("repository_owner_id", "repository_owner", "repository_id", "repository", "enterprise"),
    ),
    (r"gitlab\.com", ("namespace_id", "namespace_path", "project_id", "project_path")),
    (
        r"(login\.microsoftonline\.com|sts\.windows\.net)/.*",
        ("roles", "scp", "azp", "appid", "groups", "oid"),
    ),
)
"""Each issuer, with the claims that separate wanted accounts from the others."""
_ONE_OWNER: Final = re.compile(r"[^*]+|[^*/]+/.*|.*\*@.+")
"""An exact value, a pattern below `owner/`, or the addresses of one domain."""


def open_rule_warnings(rule: Rule) -> list[str]:
    """Empty unless the issuer is known to be shared and nothing in the rule names one owner."""
    issuer = rule.issuer.removeprefix("https://").rstrip("/")
    names = next((names for pattern, names in _SHARED if re.fullmatch(pattern, issuer)), ())
    conditions = by_name(rule.claims)
    limits = [[rule.subject], *(conditions[x] for x in ("sub", *names) if x in conditions)]
    if not names or any(all(map(_ONE_OWNER.fullmatch, patterns)) for patterns in limits):
        return []
    return [
        f"rule {rule.name} admits outsiders: anybody with an account at {issuer} can get a token "
        f"for its audience, and the subject {rule.subject} names no single owner. Remove it, and "
        f"add it again with --claim NAME=VALUE for one of {', '.join(names)}"
    ]
