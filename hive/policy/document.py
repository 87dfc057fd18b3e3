"""Reads policy files: TOML with optional Cedar rules and tests. Every error names its line."""

from __future__ import annotations

import json
import re
import unicodedata
from collections.abc import Callable, Collection, Mapping
from difflib import get_close_matches
from functools import lru_cache
from typing import Any, Final, TypeAlias

import tomli

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import NAME_TEXT_BYTES_MAX
from hive.memory.durability import CLASS_PATTERN
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace
from hive.policy import cedar, grants
from hive.policy.actions import SOURCE_BYTES_MAX
from hive.policy.decisions import EFFECTS, Decision, decide
from hive.policy.model import (
    ACTION_NAMES,
    AGENT_ACTIONS,
    AGGREGATE,
    CLIENT_CUSTODY,
    CUSTODY_CLASSES,
    HOLD,
    NEWER_SETTINGS,
    WRITE_ACTIONS,
    Approval,
    EffectivePolicy,
    Expectation,
    Policy,
    PolicyError,
    Request,
    line_of,
)
from hive.policy.toml_version import require_toml_1_0
from hive.trust.capability import covers_namespace
from hive.wire.version import AGGREGATES, EXTENSIONS, RECOVERY

NAME_COUNT_MAX: Final = 16
TEST_COUNT_MAX: Final = 64
_DOT_COUNT_MAX: Final = 128
"""Per line: `tomli` takes quadratic time and memory for a dotted key."""
_INVISIBLE: Final = re.compile(
    r"[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]"
)
"""Characters that could show an approver something other than what the file says."""
_PASTED: Final = re.compile(r"[\xa0\u2000-\u200b\u202f\u3000\u2018-\u201e]")
"""Spaces and quotes from web pages and word processors."""
_NAME: Final = r"[^\s/*]{1,64}"


@dataclass(frozen=True, slots=True)
class Value:
    """A value of the file with its position. Each method returns it as one type, or raises."""

    raw: Any
    key: str
    line: int
    source: str

    def invalid(self, expected: str) -> PolicyError:
        """The error for a value of the wrong type or range."""
        return PolicyError(f"invalid `{self.key}`", self.line, hint=f"expected {expected}")

    def text(self, pattern: str = "(?s).*", expected: str = "text in quotes") -> str:
        """A string that matches the pattern."""
        raw = self.raw
        if not isinstance(raw, str) or not re.fullmatch(pattern, raw) or _INVISIBLE.search(raw):
            raise self.invalid(expected)
        return raw

    def choice(self, *choices: str) -> str:
        """One of some words."""
        return self.text("|".join(choices), f"one of {', '.join(choices)}")

    def names(
        self, pattern: str, expected: str, count_max: int = NAME_COUNT_MAX
    ) -> tuple[str, ...]:
        """A list of distinct strings. A single string is a list of one."""
        items = self.raw if isinstance(self.raw, list) else [self.raw]
        if len(items) > count_max:
            raise self.invalid(f"at most {count_max} entries")
        values = (Value(item, self.key, self.line, self.source) for item in items)
        return tuple(dict.fromkeys(value.text(pattern, expected) for value in values))

    def orgs(self) -> tuple[str, ...]:
        """Organisation names. List the setting in `Policy.named_orgs` too."""
        return self.names(_NAME, 'organisation names, such as ["bell"]')

    def integer(self, lowest: int, highest: int) -> int:
        """A whole number in a closed range."""
        if type(self.raw) is not int or not lowest <= self.raw <= highest:
            raise self.invalid(f"a whole number from {lowest} to {highest}")
        return self.raw

    def number(self, lowest: float, highest: float) -> float:
        """A whole or decimal number in a closed range."""
        if type(self.raw) not in (int, float) or not lowest <= self.raw <= highest:
            raise self.invalid(f"a number from {lowest} to {highest}")
        return float(self.raw)

    def flag(self) -> bool:
        """A boolean."""
        if not isinstance(self.raw, bool):
            raise self.invalid("true or false")
        return self.raw

    def table(self, readers: Mapping[str, Reader], *required: str) -> dict[str, Any]:
        """A table with no unknown key, each value converted by its reader."""
        if not isinstance(self.raw, dict):
            raise self.invalid(f"a table with the keys {', '.join(readers)}")
        found = {}
        for key, raw in self.raw.items():
            line = line_of(self.source, key, self.line)
            if key not in readers:
                raise PolicyError(f"unknown key {key[:64]!r}", line, hint=_key_hint(key, readers))
            found[key] = readers[key](Value(raw, key, line, self.source))
        for key in required:
            if not found.get(key):
                raise PolicyError(f"`{key}` is missing", self.line, hint=f"add `{key} = ...`")
        return found

    def tables(self, count_max: int) -> list[Value]:
        """The entries of an array of tables."""
        if not isinstance(self.raw, list) or len(self.raw) > count_max:
            raise self.invalid(f"at most {count_max} [[{self.key}]] tables")
        found, line = [], self.line
        for raw in self.raw:
            found.append(Value(raw, self.key, line, self.source))
            line = line_of(self.source, self.key, line + 1)
        return found


Reader: TypeAlias = Callable[[Value], Any]


def _key_hint(key: str, known: Mapping[str, Reader]) -> str:
    if key in SETTINGS:
        return "move it above the first [table] header"
    close = get_close_matches(key[:64], known, 1)
    return f"did you mean `{close[0]}`?" if close else f"the keys are {', '.join(known)}"


def _namespace(value: Value) -> str:
    name = value.text().removesuffix("/*").removesuffix("/")
    if not is_namespace(name):
        raise PolicyError(f"{name[:64]!r} is not a valid namespace", value.line, hint=GRAMMAR_HINT)
    return name


def _regions(value: Value) -> tuple[str, ...]:
    expected = 'region names, each with an optional * at the end, such as ["eu-*"]'
    regions = value.names(r"[^\s*?,]+\*?|\*", expected)
    if not regions or any(len(each.encode()) > 64 for each in regions):
        raise value.invalid(expected)
    return regions


def _approval(value: Value) -> Approval:
    actions = ("write", *ACTION_NAMES.values())
    readers: dict[str, Reader] = {
        "approvers": lambda v: v.names(
            rf"{_NAME}(/[!-~]{{1,64}})?", '"ORG" or "ORG/AGENT" entries'
        ),
        "threshold": lambda v: v.integer(1, NAME_COUNT_MAX),
        "actions": lambda v: v.names("|".join(actions), f"any of {', '.join(actions)}"),
    }
    found = value.table(readers, "approvers")
    count = len(found["approvers"])
    if (threshold := found.get("threshold", count)) > count:
        raise PolicyError(
            f"{threshold} of {count} approvers can never be reached",
            line_of(value.source, "threshold", value.line),
            hint="lower the threshold or list more approvers",
        )
    named = found.get("actions", ())
    named += WRITE_ACTIONS if "write" in named else ()
    return Approval(found["approvers"], threshold, tuple(a for a in actions[1:] if a in named))


def _labels(value: Value) -> tuple[str, ...]:
    expected = f"a list of texts of at most {NAME_TEXT_BYTES_MAX} bytes"
    labels = value.names(".+", expected, grants.LABEL_COUNT_MAX)
    if any(len(each.encode()) > NAME_TEXT_BYTES_MAX for each in labels):
        raise value.invalid(expected)
    return labels


_GRANT: Final[dict[str, Reader]] = {
    "org": lambda v: v.text(_NAME, 'one organisation, such as "bell"'),
    "rho": lambda v: v.number(grants.RHO_MIN, grants.RHO_MAX),
    "delta": lambda v: v.number(grants.DELTA_MIN, grants.DELTA_MAX),
    "unit": lambda v: v.text(
        "memory|author|source|tag:[^*]{1,64}", "memory, author, source or tag:PREFIX (without *)"
    ),
    "max_count": lambda v: v.integer(1, 1_000),
    "max_labels": lambda v: v.integer(1, 100),
    "tags": _labels,
    "relations": _labels,
}


def _aggregates(value: Value) -> tuple[grants.Grant, ...]:
    found: dict[str, grants.Grant] = {}
    for table in value.tables(NAME_COUNT_MAX):
        grant = grants.Grant(**table.table(_GRANT, "org", "rho", "unit"))
        if grant.org in found:
            raise PolicyError(f"{grant.org} has two grants", table.line, hint="remove one")
        if grant.unit == grants.MEMORY and grant.max_count > 1:
            line = line_of(value.source, "max_count", table.line)
            raise PolicyError("one memory counts once", line, hint="remove `max_count`")
        found[grant.org] = grant
    return tuple(found.values())


def _custody(value: Value) -> tuple[str, ...]:
    expected = f"one or more of {', '.join(CUSTODY_CLASSES)}"
    if not (classes := value.names("|".join(CUSTODY_CLASSES), expected)):
        raise value.invalid(expected)
    return classes


SETTINGS: Final[dict[str, Reader]] = {
    "namespace": _namespace,
    "description": Value.text,
    "regions": _regions,
    "holders": Value.orgs,
    "readers": Value.orgs,
    "retention_days": lambda v: v.integer(1, 365_000),
    "durability": lambda v: v.text(CLASS_PATTERN, "local, quorum:W, regions:R or audit"),
    "max_lag_seconds": lambda v: v.integer(1, 30 * 86_400),
    "owner_threshold": lambda v: v.integer(1, 256),
    "approval": _approval,
    "custody": _custody,
    "audit_reads": Value.flag,
    "keep_without_voters": Value.flag,
    "coordinated": Value.flag,
    "refuse_credentials": Value.flag,
    "retired": Value.flag,
    "rules": Value.text,
    "aggregates": _aggregates,
    "tests": lambda v: v.tables(TEST_COUNT_MAX),
}
"""The reader of each top-level key. Keys are the names of `Policy` fields."""

_TEST: Final[dict[str, Reader]] = {
    "name": Value.text,
    "expect": lambda v: v.choice(*EFFECTS),
    "action": lambda v: v.choice(*AGENT_ACTIONS, HOLD),
    "namespace": _namespace,
    "org": Value.text,
    "agent": Value.text,
    "region": Value.text,
    "assertions": lambda v: v.names(".+", 'a list such as ["hipaa_compliant=true"]'),
    "custody": lambda v: v.choice(*CUSTODY_CLASSES),
    "owner": Value.flag,
    "cross_region": Value.flag,
}


def _expectation(value: Value, namespace: str) -> Expectation:
    found = {"namespace": namespace, **value.table(_TEST, "action", "expect")}
    name, expect = found.pop("name", found["action"]), found.pop("expect")
    return Expectation(name, Request(**found), expect, value.line)


def normalise(text: str) -> str:
    """A file's text as it is proposed: NFC, Unix line ends, no byte order mark."""
    return unicodedata.normalize("NFC", re.sub("\r\n?", "\n", text.removeprefix("\ufeff")))


def _require_plain(source: str) -> None:
    if len(source.encode("utf-8", "replace")) > SOURCE_BYTES_MAX:
        hint = "split it into policies for sub-namespaces"
        raise PolicyError(f"the policy is larger than {SOURCE_BYTES_MAX // 1024} KiB", hint=hint)
    for number, line in enumerate(source.split("\n"), 1):
        if found := _INVISIBLE.search(line):
            raise PolicyError(f"control character {found[0]!a}", number, hint="remove it")
        if line.count(".") > _DOT_COUNT_MAX:
            raise PolicyError(f"more than {_DOT_COUNT_MAX} dots", number, hint="split the line")


def _toml(source: str) -> dict[str, Any]:
    hint = "a policy is a TOML file: see docs/compliance/policies.md"
    try:
        return tomli.loads(source)  # not `tomllib`, whose version of TOML is the interpreter's
    except RecursionError:
        raise PolicyError("values are nested too deeply", hint=hint) from None
    except ValueError as error:
        problem, _, position = str(error).partition(" (at ")
        found = re.match(r"line (\d+)", position)
        line = int(found[1]) if found else source.rstrip().count("\n") + 1
        text = source.split("\n")[line - 1]
        if pasted := _PASTED.search(text):
            hint = f"replace the {unicodedata.name(pasted[0]).lower()} with a plain space or quote"
        elif text.startswith("```"):
            hint = "remove the Markdown fences"
        raise PolicyError(problem[:200], line, hint=hint) from None


@lru_cache(maxsize=256)
def parse(source: str) -> Policy:
    """The settings of a normalised file, without checking its rules; raises `PolicyError`."""
    _require_plain(source)
    found = Value(_toml(source), "policy", 1, source).table(SETTINGS, "namespace")
    tests = tuple(_expectation(each, found["namespace"]) for each in found.pop("tests", ()))
    if found.get("retired") and "/" not in found["namespace"]:
        problem = f"{found['namespace']} is a top-level namespace, which cannot be retired"
        raise PolicyError(problem, line_of(source, "retired"), hint="retire those below it")
    protocols = [NEWER_SETTINGS.get(key, EXTENSIONS) for key in found]
    is_tested = any(each.request.action == AGGREGATE or each.request.custody for each in tests)
    if is_tested or re.search(rf'Action\s*::\s*"{AGGREGATE}"', found.get("rules", "")):
        protocols.append(AGGREGATES)
    if CLIENT_CUSTODY in (*found.get("custody", ()), *(each.request.custody for each in tests)):
        protocols.append(RECOVERY)
    return Policy(**found, tests=tests, source=source, protocol=max(protocols))


def parse_only(source: str, keys: Collection[str]) -> dict[str, Any]:
    """Some settings of a file whose other settings may be invalid; raises `PolicyError`."""
    _require_plain(source)
    wanted = {key: raw for key, raw in _toml(source).items() if key in keys}
    return Value(wanted, "policy", 1, source).table(SETTINGS)


def run_tests(policy: Policy) -> list[tuple[Expectation, Decision]]:
    """Validates the rules, then decides each test by this policy alone."""
    if policy.rules:
        cedar.validate(policy.rules, policy.namespace, policy.rules_line)
    inside, outside = EffectivePolicy((policy,)), EffectivePolicy()
    results = []
    for test in policy.tests:
        applies = covers_namespace(policy.namespace, test.request.namespace)
        results.append((test, decide(inside if applies else outside, test.request)))
    return results


@lru_cache(maxsize=64)
def check(source: str) -> Policy:
    """Parses, validates and tests a policy, as every voter does; raises `PolicyError`."""
    policy = parse(source)
    for test, decision in run_tests(policy):
        if decision.effect != test.expect:
            raise PolicyError(
                f"test {test.name!r} expects {test.expect} but gets {decision.effect}",
                test.line,
                hint=decision.reason or "nothing forbids the request: fix the policy or the test",
            )
    return policy


def check_new(source: str) -> Policy:
    """`check` for a policy that is not in the governance log yet. It must also be TOML 1.0."""
    policy = check(source)
    require_toml_1_0(source)
    return policy


def from_cedar(rules: str, namespace: str) -> str:
    """The policy file for bare Cedar rules; by default, for the outermost namespace they name."""
    _require_plain(rules)
    namespace = namespace or min(cedar.namespaces_named(rules), key=len, default="")
    if not namespace:
        hint = 'write `resource in Hive::Namespace::"ORG/NAME"`, or pass --namespace'
        raise PolicyError("the rules name no namespace", hint=hint)
    cedar.validate(rules, namespace)
    quoted = json.dumps(rules, ensure_ascii=False) if "'''" in rules else f"'''\n{rules}'''"
    return f"namespace = {json.dumps(namespace)}\nrules = {quoted}\n"


def from_settings(
    residency: Mapping[str, tuple[str, ...]],
    retention_days: Mapping[str, int],
    private: Collection[str] = (),
) -> list[str]:
    """One policy file for each prefix in a node's settings, outermost first.

    Writes under the `private` prefixes still need no voters, as under the settings.
    """
    sources = []
    for prefix in sorted({*residency, *retention_days}):
        values = {
            "namespace": prefix,
            "regions": residency.get(prefix),
            "retention_days": retention_days.get(prefix),
            "keep_without_voters": prefix in private,
        }
        sources.append("".join(f"{k} = {json.dumps(v)}\n" for k, v in values.items() if v))
    return sources
