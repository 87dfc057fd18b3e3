"""A rule says whose JWTs an organisation accepts, and which agent each subject becomes.

An agent's key is derived from its name, so the mapping from subjects to names must be one-to-one
for ever. Two rules therefore never share a name prefix, and a removed rule keeps its prefix.

Every node must be able to decode the rule set, or it would keep applying a removed rule. Options
therefore travel as marked entries of `audiences`. A rule whose options decide who is admitted also
marks its `algorithms`, so a node that does not know the options can verify none of its tokens.
"""

from __future__ import annotations

import base64
import ipaddress
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final
from urllib.parse import urlsplit

from hive.errors import ConfigError, StateError
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace
from hive.trust.capability import CAPABILITY_COUNT_MAX, Capability
from hive.wire.codec import Array, Flag, Integer, Text, encode
from hive.wire.ids import digest
from hive.wire.schema import Many, Part, part

ALGORITHMS: Final = (
    *("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    *("ES256", "ES384", "ES512", "EdDSA"),
)
"""Asymmetric only: with a shared secret, whoever can verify a token can also make one."""
SPIFFE: Final = "spiffe://"
AGENT_PLACEHOLDER: Final = "{agent}"
RULE_COUNT_MAX: Final = 128
"""The most rules of an organisation, including removed ones."""
AUDIENCE_COUNT_MAX: Final = 16
AGENT_COUNT_MAX: Final = 1_000_000
TEXT_BYTES_MAX: Final = 512
NAME_LENGTH_MAX: Final = 57

_RULE_NAME: Final = re.compile(r"[a-z0-9][a-z0-9_-]{0,30}")
_AGENT: Final = re.compile(r"[a-z0-9][a-z0-9_-]{0,31}\*|[a-z0-9]([a-z0-9_-]{0,55}[a-z0-9])?")
_PLAIN: Final = re.compile(r"[a-z0-9]+([_-][a-z0-9]+)*")
_TRUST_DOMAIN: Final = re.compile(SPIFFE + r"[a-z0-9._-]+")
_HASH_LENGTH: Final = 20
_OPTION: Final = "\0"
"""Starts an option. A real audience is printable."""
_SALT: Final = "\0salt"
_CONDITIONAL: Final = "claims:"
_CLAIM: Final = re.compile(r"[^=\s]+=(?=.)[^*]*\*?[^*]*")
_SCOPE: Final = re.compile(r"[!#-\[\]-~]+")
"""RFC 6749, section 3.3."""
OPTION_BYTES_MAX: Final = 480
_ISSUER_SPELLINGS: Final = {"https://accounts.google.com": "accounts.google.com"}

_Text = Annotated[str, Text(TEXT_BYTES_MAX)]


@part
class Rule(Part):
    """Maps the JWT subjects that match `subject` to agents.

    `subject` may contain one `*`. Then `agent` ends in a `*`, which is replaced by the matched
    text.

    `issuer` is an OIDC issuer or `spiffe://DOMAIN`. `keys` is a JWKS file or URL; if it is empty,
    the issuer's discovery document names the URL.
    """

    name: _Text
    issuer: _Text
    audiences: Annotated[tuple[str, ...], Array(Text(TEXT_BYTES_MAX), AUDIENCE_COUNT_MAX)]
    subject: _Text
    agent: _Text
    capabilities: Annotated[tuple[Capability, ...], Many(CAPABILITY_COUNT_MAX)]
    agent_count_max: Annotated[int, Integer(1, AGENT_COUNT_MAX)]
    keys: _Text
    ca_file: _Text
    algorithms: Annotated[tuple[str, ...], Array(Text(16), len(ALGORITHMS))]
    is_removed: Annotated[bool, Flag()]

    @property
    def id(self) -> str:
        return digest("hive/workload-rule", encode(self.to_plain())).hex()[:32]

    @property
    def accepted_audiences(self) -> list[str]:
        return [each for each in self.audiences if not each.startswith(_OPTION)]

    @property
    def accepted_algorithms(self) -> list[str]:
        return [each.removeprefix(_CONDITIONAL) for each in self.algorithms]

    @property
    def claims(self) -> list[str]:
        """The conditions on other claims, as `NAME=VALUE`."""
        return self._option("claim")

    @property
    def subject_claim(self) -> str:
        """The claim that `subject` is matched against."""
        return next(iter(self._option("subject")), "sub")

    @property
    def scopes(self) -> list[str]:
        """What an OAuth client asks for. A rule with scopes is meant for interactive sign-in."""
        return self._option("scope")

    @property
    def generation(self) -> int:
        """How often a rule with this mapping was removed and added again."""
        return int(next(filter(str.isdecimal, self._option("generation")), 0))

    def _option(self, name: str) -> list[str]:
        start = f"{_OPTION}{name} "
        return [each.removeprefix(start) for each in self.audiences if each.startswith(start)]

    @property
    def is_spiffe(self) -> bool:
        return self.issuer.startswith(SPIFFE)

    @property
    def origin(self) -> str:
        """The prefix of `AgentRow.origin` for the agents that this rule creates."""
        return f"workload {self.name}: "

    def trusts(self, issuer: object, subject: str) -> bool:
        """True if a token is from this rule's issuer. For SPIFFE, the subject's domain decides."""
        if self.is_spiffe:
            return subject.startswith(self.issuer + "/")
        return issuer in (self.issuer, _ISSUER_SPELLINGS.get(self.issuer, self.issuer))

    def agent_name(self, subject: str) -> str | None:
        """The name of the subject's agent; None if the subject does not match this rule."""
        before, star, after = self.subject.partition("*")
        if not star:
            return self.agent if subject == self.subject else None
        is_long_enough = len(subject) > len(before) + len(after)
        if not (is_long_enough and subject.startswith(before) and subject.endswith(after)):
            return None
        prefix, text = (
            self.agent.removesuffix("*"),
            subject[len(before) : len(subject) - len(after)],
        )
        if _PLAIN.fullmatch(text) and len(prefix + text) <= NAME_LENGTH_MAX:
            return prefix + text
        # Plain text has no "--", so it cannot imitate a hashed name.
        hashed = base64.b32encode(digest("hive/workload-subject", text.encode())).decode().lower()
        readable = prefix + re.sub("[^a-z0-9]+", "-", text.lower()).strip("-")
        return f"{readable[: NAME_LENGTH_MAX - _HASH_LENGTH - 2]}--{hashed[:_HASH_LENGTH]}"

    def capabilities_of(self, agent_name: str) -> tuple[Capability, ...]:
        return tuple(
            replace(each, prefix=each.prefix.replace(AGENT_PLACEHOLDER, agent_name))
            for each in self.capabilities
        )


def is_protected_url(url: str, *, allow_loopback: bool = True) -> bool:
    """True for an HTTPS URL, or for plain HTTP to this machine if `allow_loopback` is set."""
    try:
        parts = urlsplit(url)
        if not parts.hostname or parts.username is not None or parts.port == 0:
            return False
        if parts.scheme != "http" or not allow_loopback:
            return parts.scheme == "https"
        return parts.hostname == "localhost" or ipaddress.ip_address(parts.hostname).is_loopback
    except ValueError:
        return False


def require_valid(rule: Rule) -> None:
    """Raises `ConfigError` if any field of the rule is invalid."""
    for text in (rule.name, rule.issuer, rule.subject, rule.keys, rule.ca_file, *rule.audiences):
        if not text.isprintable() or len(text.encode()) > TEXT_BYTES_MAX:
            hint = f"use up to {TEXT_BYTES_MAX} bytes of printable text"
            raise ConfigError(f"invalid value {text[:80]!r} in the rule", hint=hint)
    if not _RULE_NAME.fullmatch(rule.name):
        hint = "use up to 31 lower-case letters, digits, - and _"
        raise ConfigError(f"invalid rule name {rule.name!r}", hint=hint)
    _require_valid_source(rule)
    if not (rule.audiences and all(rule.audiences)):
        hint = "give the `aud` value that tokens for hive carry"
        raise ConfigError("a rule needs an audience", hint=hint)
    if not rule.algorithms or not set(rule.algorithms) <= set(ALGORITHMS):
        raise ConfigError("unsupported algorithm", hint=f"use {', '.join(ALGORITHMS)}")
    if not rule.subject or rule.subject.count("*") > 1:
        hint = "give one subject, or a pattern with one *"
        raise ConfigError(f"invalid subject {rule.subject!r}", hint=hint)
    if not _AGENT.fullmatch(rule.agent) or ("*" in rule.agent) != ("*" in rule.subject):
        raise ConfigError(
            f"invalid agent name {rule.agent[:80]!r}",
            hint="for a subject with a *, give up to 32 characters and a *, such as ci-*; "
            "for a single subject, give a name",
        )
    if not rule.capabilities:
        hint = f"give its agents rights, such as --allow acme/{AGENT_PLACEHOLDER}=remember,recall"
        raise ConfigError("a rule needs a capability", hint=hint)
    for each in rule.capabilities_of("a" * NAME_LENGTH_MAX):
        if not is_namespace(each.prefix):
            raise ConfigError(f"{each.prefix[:80]!r} is not a valid namespace", hint=GRAMMAR_HINT)


def _require_valid_source(rule: Rule) -> None:
    if rule.is_spiffe:
        if not (_TRUST_DOMAIN.fullmatch(rule.issuer) and rule.keys):
            hint = "give spiffe://DOMAIN without a path, and its bundle's file or URL in `keys`"
            raise ConfigError(f"invalid trust domain {rule.issuer!r}, or no keys", hint=hint)
        if not rule.subject.startswith(rule.issuer + "/"):
            hint = f"start it with {rule.issuer}/"
            raise ConfigError("the subject is outside the trust domain", hint=hint)
    source = rule.keys or rule.issuer
    if not rule.issuer or (("://" in source or not rule.keys) and not is_protected_url(source)):
        raise ConfigError(
            f"keys cannot be fetched safely from {source!r}",
            hint="give an issuer with an https URL, or a JWKS file in `keys`",
        )


def with_options(
    rule: Rule, claims: Sequence[str], subject_claim: str, scopes: Sequence[str]
) -> Rule:
    """Adds options to a rule that passed `require_valid`. Raises `ConfigError`."""
    for text in (*claims, subject_claim, *scopes):
        if not (text and text.isprintable() and len(text.encode()) <= OPTION_BYTES_MAX):
            hint = f"use 1 to {OPTION_BYTES_MAX} bytes of printable text"
            raise ConfigError(f"invalid value {text[:80]!r} in the rule", hint=hint)
    if bad := next((each for each in claims if not _CLAIM.fullmatch(each)), None):
        hint = "write NAME=VALUE with at most one *, such as hd=acme.example"
        raise ConfigError(f"invalid claim condition {bad[:80]!r}", hint=hint)
    if bad := next((each for each in scopes if not _SCOPE.fullmatch(each)), None):
        hint = "give each scope separately, in ASCII without spaces or quotes"
        raise ConfigError(f"invalid scope {bad[:80]!r}", hint=hint)
    if rule.is_spiffe and (scopes or subject_claim != "sub"):
        raise ConfigError("a SPIFFE rule has no scope or subject claim", hint="leave them out")
    options = [f"claim {each}" for each in claims]
    options += [f"subject {subject_claim}"] if subject_claim != "sub" else []
    if options:
        rule = replace(rule, algorithms=tuple(_CONDITIONAL + each for each in rule.algorithms))
    options += [f"scope {each}" for each in scopes]
    if len(rule.audiences) + len(options) > AUDIENCE_COUNT_MAX:
        raise ConfigError(
            f"a rule has at most {AUDIENCE_COUNT_MAX} audiences, claims and scopes together",
            hint="use a pattern with *, or several rules",
        )
    return replace(rule, audiences=(*rule.audiences, *(_OPTION + each for each in options)))


def _mapping(rule: Rule) -> tuple[str, ...]:
    return rule.issuer, rule.subject_claim, rule.subject, rule.agent


def with_rule(rules: tuple[Rule, ...], new: Rule) -> tuple[Rule, ...]:
    """The rules after adding one. It replaces a removed rule that had the same mapping."""
    kept = [x for x in rules if not (x.is_removed and _mapping(x) == _mapping(new))]
    for each in kept:
        if each.name == new.name and not each.is_removed:
            hint = f"choose another name, or run `hive workload remove {new.name}` first"
            raise StateError(f"rule {new.name} already exists", hint=hint)
        if _overlap(each, new):
            raise ConfigError(
                f"the agent names {new.agent} overlap with {each.agent} of the "
                f"{'removed ' * each.is_removed}rule {each.name}",
                hint="choose other agent names, so that no subject can take over another's agent",
            )
    if len(kept) >= RULE_COUNT_MAX:
        hint = "remove a rule, and add it again with the same issuer, subject and agent names"
        raise StateError(f"the limit is {RULE_COUNT_MAX} rules, including removed ones", hint=hint)
    return *kept, new


def succeeding(rules: Sequence[Rule], new: Rule) -> Rule:
    """Numbers a rule that is added again, so that another node's copy of its removal does not win.

    Raises `ConfigError` if the rule has no room for the number.
    """
    earlier = [rule.generation for rule in rules if _mapping(rule) == _mapping(new)]
    if not earlier:
        return new
    if len(new.audiences) >= AUDIENCE_COUNT_MAX:
        raise ConfigError(
            f"a rule that is added again has at most {AUDIENCE_COUNT_MAX - 1} audiences, claims "
            "and scopes together",
            hint="leave one out, or choose other agent names",
        )
    return replace(new, audiences=(*new.audiences, f"{_OPTION}generation {max(earlier) + 1}"))


def with_salt(rules: tuple[Rule, ...], salt: bytes) -> tuple[Rule, ...]:
    """Adds the salt of a new workload seed, as a removed rule, which admits nobody."""
    carrier = Rule(
        name="",
        issuer=_SALT,
        audiences=(),
        subject=salt.hex(),
        agent=_SALT + salt.hex(),
        capabilities=(),
        agent_count_max=1,
        keys="",
        ca_file="",
        algorithms=(),
        is_removed=True,
    )
    return with_rule(rules, carrier)


def salts_of(rules: Sequence[Rule]) -> list[bytes]:
    """Oldest first."""
    return [rule.subject.encode() for rule in rules if rule.issuer == _SALT]


def merged_rules(*lists: Sequence[Rule]) -> tuple[Rule, ...]:
    """Combines the rules of issuers that changed them without hearing from each other.

    A removal wins over the generation that it removed. Rules whose agent names overlap are all
    removed, because a subject of one could take over an agent of another.
    """

    def rank(rule: Rule) -> tuple[int, str]:
        return _change_count(rule), rule.id

    def progress(rules: Sequence[Rule]) -> tuple[int, list[str]]:
        return sum(map(_change_count, rules)), [rule.id for rule in rules]

    latest: dict[tuple[str, ...], Rule] = {}
    for rules in sorted(lists, key=progress, reverse=True):
        for rule in rules:
            latest[_mapping(rule)] = max(rule, latest.get(_mapping(rule), rule), key=rank)
    return tuple(
        replace(rule, is_removed=True)
        if any(other is not rule and _overlap(rule, other) for other in latest.values())
        else rule
        for rule in latest.values()
    )


def with_removals(rules: Sequence[Rule], other: Sequence[Rule]) -> tuple[Rule, ...]:
    """Applies only the removals of another list. A rule that was added again since then stays."""
    removed = {_mapping(rule): rule.generation for rule in other if rule.is_removed}
    return tuple(
        replace(rule, is_removed=True)
        if removed.get(_mapping(rule), -1) >= rule.generation
        else rule
        for rule in rules
    )


def _change_count(rule: Rule) -> int:
    return 1 + 2 * rule.generation + rule.is_removed


def _overlap(one: Rule, other: Rule) -> bool:
    return _covers(one.agent, other.agent) or _covers(other.agent, one.agent)


def _covers(pattern: str, other: str) -> bool:
    return other.startswith(pattern[:-1]) if pattern.endswith("*") else other == pattern
