"""Verifies a JWT against an organisation's rules.

Everything that needs no key is checked first, so that a wrong token costs no signature check and no
request to a key server. A token cannot choose where its keys come from: `jku`, `jwk` and `x5u` are
ignored. Dates are checked here and not by PyJWT, because all time must come from `clocks`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

import jwt

from hive.errors import Unauthenticated
from hive.node.workloads.claims import by_name, claim_of, unmet_claim
from hive.node.workloads.key_sets import Key, KeySet
from hive.node.workloads.rules import TEXT_BYTES_MAX, Rule
from hive.wire.clock import iso_time

TOKEN_BYTES_MAX: Final = 24 * 1_024
LEEWAY_S: Final = 60
"""How far `nbf` and `iat` may lie ahead. An expiry has no leeway."""
_YEAR_9999_S: Final = 253_370_764_800


class NoRule(Unauthenticated):
    """No rule here accepts the token. Another node may have a newer rule that does."""


class Verified(NamedTuple):
    rule: Rule
    subject: str
    expires_at_ms: int
    claims: dict[str, Any]


async def verify(
    untrusted: str, rules: Sequence[Rule], key_set: Callable[[Rule], KeySet], now_ms: int
) -> Verified:
    """Verifies a JWT, and returns its rule, subject and expiry.

    Raises `Unauthenticated`, or `ResourceError` if the issuer's keys are unavailable.
    """
    if len(untrusted) > TOKEN_BYTES_MAX:
        raise _refusal(f"is longer than {TOKEN_BYTES_MAX} bytes", "ask for one with fewer claims")
    try:
        token = jwt.decode_complete(untrusted, options={"verify_signature": False})
    except jwt.PyJWTError, ValueError, RecursionError:
        raise _refusal("is malformed", "send the token as its issuer made it") from None
    claims, algorithm, key_id = (
        token["payload"],
        token["header"].get("alg"),
        token["header"].get("kid"),
    )
    subject = claims.get("sub")
    if not (isinstance(subject, str) and subject.isprintable() and subject):
        raise _refusal("has no valid subject", "it needs a `sub` claim of printable text")
    if len(subject.encode()) > TEXT_BYTES_MAX:
        raise _refusal("has too long a subject", f"the limit is {TEXT_BYTES_MAX} bytes")
    expires_at_ms = _expiry_ms(claims, now_ms)
    rule = _rule_for(rules, claims, subject)
    if algorithm not in rule.accepted_algorithms:
        hint = f"the rule accepts {', '.join(rule.accepted_algorithms)}"
        raise _refusal(f"has the algorithm {_quoted(algorithm)}", hint)
    if not (keys := await key_set(rule).find(key_id)):
        hint = "get a new token; if the issuer has just changed its keys, retry in five seconds"
        raise _refusal(f"names the unknown key {_quoted(key_id)}", hint)
    if not any(_is_signed_by(untrusted, algorithm, key) for key in keys):
        raise _refusal("has an invalid signature", "send the token as its issuer made it")
    return Verified(rule, subject_of(rule, claims), expires_at_ms, claims)


def subject_of(rule: Rule, claims: dict[str, Any]) -> str:
    """The value of the rule's subject claim; empty if it is missing or invalid."""
    found = claim_of(claims, rule.subject_claim)
    if isinstance(found, str) and found.isprintable() and len(found.encode()) <= TEXT_BYTES_MAX:
        return found
    return ""


def _expiry_ms(claims: dict[str, Any], now_ms: int) -> int:
    dates = claims.get("exp"), claims.get("nbf", 0), claims.get("iat", 0)
    expiry_s, *starts_s = map(_seconds, dates)
    if expiry_s * 1_000 <= now_ms:
        raise _refusal(f"expired at {iso_time(int(expiry_s * 1_000))}", "get a new token")
    if (max(starts_s) - LEEWAY_S) * 1_000 > now_ms:
        hint = "check the clocks of the issuer and of the node"
        raise _refusal(f"is not valid before {iso_time(int(max(starts_s) * 1_000))}", hint)
    return math.ceil(expiry_s * 1_000)


def _seconds(date: object) -> float:
    if isinstance(date, bool) or not isinstance(date, int | float) or not 0 <= date < _YEAR_9999_S:
        hint = "it needs `exp`; `exp`, `nbf` and `iat` are seconds since 1970"
        raise _refusal("has a missing or invalid date", hint)
    return date


def _rule_for(rules: Sequence[Rule], claims: dict[str, Any], subject: str) -> Rule:
    """Of several rules that fit, the one with the longest subject pattern, then most claims."""
    issuer, audience = claims.get("iss"), claims.get("aud")
    audiences = audience if isinstance(audience, list) else [audience]
    fitting = [each for each in rules if each.trusts(issuer, subject)]
    problem = f"the issuer {_quoted(issuer or subject)}"
    if fitting:
        fitting = [x for x in fitting if any(name in audiences for name in x.accepted_audiences)]
        problem = f"the audience {_quoted(audience)}"
    if fitting:
        problem = f"the subject {_quoted(subject_of(fitting[0], claims))}"
        fitting = [each for each in fitting if each.agent_name(subject_of(each, claims))]
    if fitting:
        problem = f"this token's claim {_quoted(unmet_claim(fitting[0].claims, claims))}"
        fitting = [each for each in fitting if unmet_claim(each.claims, claims) is None]
    if not fitting:
        hint = "the operator lists the rules with `hive workload list`"
        raise NoRule(f"no workload rule accepts {problem}", hint=hint)
    return max(fitting, key=lambda x: (len(x.subject.replace("*", "")), len(by_name(x.claims))))


def _is_signed_by(untrusted: str, algorithm: str, key: Key) -> bool:
    if key.algorithm not in (None, algorithm):
        return False
    try:
        jwt.PyJWS().decode(untrusted, jwt.PyJWK(key.jwk, algorithm), algorithms=[algorithm])
    except jwt.PyJWTError, TypeError, ValueError:  # also a key of another type
        return False
    return True


def _quoted(value: object) -> str:
    return repr(value)[:120]


def _refusal(problem: str, hint: str) -> Unauthenticated:
    return Unauthenticated(f"the JWT {problem}", hint=hint)
