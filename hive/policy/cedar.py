"""A fail-closed wrapper around the Cedar engine.

Cedar's parser and validator recurse on the native stack, and expand `has a.b` and `is T in E` by
copying the operand, so a small file can crash the process or take exponential time. `split_rules`
bounds every rule first, and no text reaches the engine without passing through it.

Cedar skips a rule whose evaluation fails, which would disable a `forbid`. Here any error denies.
The engine is imported on first use, because most commands never need it.

A rule has at most 256 tokens, 10 levels of brackets and 4 uses of `is`, and no templates or dotted
`has`: more can crash or stall Cedar.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from functools import cache, lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from hive.policy.model import AGENT_ACTIONS, WRITE_ACTIONS, PolicyError, Request
from hive.trust.capability import covers_namespace

if TYPE_CHECKING:
    import cedarpy

RULE_COUNT_MAX: Final = 32
TOKEN_COUNT_MAX: Final = 256
DEPTH_MAX: Final = 10
IS_COUNT_MAX: Final = 4

_APPLIES: Final = "appliesTo { principal: Agent, resource: Namespace, context: Context }"
SCHEMA: Final = f"""namespace Hive {{
  type Context = {{ region: String, cross_region: Bool }};
  entity Org;
  entity Agent in [Org] {{ name: String, org: String, owner: Bool, assertions: Set<String> }};
  entity Namespace in [Namespace] {{ name: String }};
  action write;
  action {", ".join(WRITE_ACTIONS)} in [write] {_APPLIES};
  action {", ".join(each for each in AGENT_ACTIONS if each not in WRITE_ACTIONS)} {_APPLIES};
}}"""
_TOKEN: Final = re.compile(r'//[^\r\n]*|"(?:\\.|[^"\\])*"|[A-Za-z_]\w*|\d+|::|&&|\|\||\S', re.A)
_UNPRINTABLE: Final = re.compile(
    r"[\0-\x1f\x7f-\xa0\xad\u061c\u180e\u2000-\u200f\u2028-\u202f\u205f-\u206f\ud800-\uf8ff"
    r"\ufeff\ufff9-\ufffb\U000e0000-\U000e007f]"
)
"""Fixed ranges, because voters must agree and `str.isprintable` varies with the Unicode version."""
_SYNTAX_HINT: Final = (
    'a rule looks like: @id("name") forbid (principal, action, resource) when { ... };'
)
_SCHEMA_HINT: Final = (
    "rules can use principal.name, .org, .owner and .assertions, resource.name, context.region and "
    f".cross_region, and Hive::Action:: write, {', '.join(AGENT_ACTIONS)}"
)


class Rule(NamedTuple):
    """The text of one Cedar rule, and the line where it starts."""

    text: str
    line: int

    def error(self, problem: str, hint: str) -> PolicyError:
        """An error at the token that the message quotes, if that is unambiguous."""
        problem = problem.replace("for policy `policy0`, ", "")[:300]
        quoted = [each for each in re.findall("`(.+?)`", problem) if self.text.count(each) == 1]
        offset = self.text.count("\n", 0, self.text.index(quoted[0])) if quoted else 0
        return PolicyError(problem, self.line + offset, hint=hint)


def split_rules(text: str, first_line: int = 1) -> list[Rule]:
    """Splits Cedar text into rules that are safe to parse; raises `PolicyError`."""
    rules: list[Rule] = []
    tokens: list[str] = []
    start = depth = 0

    def line_at(position: int) -> int:
        return first_line + text.count("\n", 0, position)

    for match in _TOKEN.finditer(text):
        token = match[0]
        if token.startswith("//"):
            continue
        start = start if tokens else match.start()
        tokens.append(token)
        depth += (token in "([{") - (token in ")]}")
        if token == '"' or depth < 0:
            raise PolicyError(f"unmatched {token}", line_at(match.start()), hint=_SYNTAX_HINT)
        if excess := _excess(tokens, depth, len(rules)):
            raise PolicyError(excess, line_at(match.start()), hint="simplify or split the rules")
        if token == ";":
            rules.append(Rule(text[start : match.end()], line_at(start)))
            tokens = []
    if tokens:
        raise PolicyError("the rule does not end with `;`", line_at(start), hint=_SYNTAX_HINT)
    return rules


def _excess(tokens: list[str], depth: int, rule_count: int) -> str:
    if rule_count == RULE_COUNT_MAX:
        return f"a policy has at most {RULE_COUNT_MAX} rules"
    if depth > DEPTH_MAX:
        return f"brackets are nested more than {DEPTH_MAX} deep"
    if len(tokens) > TOKEN_COUNT_MAX:
        return f"the rule is longer than {TOKEN_COUNT_MAX} tokens"
    if tokens[-1] == "is" and tokens.count("is") > IS_COUNT_MAX:
        return f"the rule uses `is` more than {IS_COUNT_MAX} times"
    if tokens[-3::2] == ["has", "."] or tokens[-2:] == ["has", "("]:
        return "`has` takes one attribute name"
    return ""


def validate(text: str, namespace: str, first_line: int = 1) -> None:
    """Raises `PolicyError` unless every rule is well-typed, named and within the namespace."""
    import cedarpy

    names: list[str] = []
    for rule in split_rules(text, first_line):
        tree = parse_rule(rule)
        if errors := cedarpy.validate_policies(rule.text, _schema()).errors:
            raise rule.error(min(each.error for each in errors), _SCHEMA_HINT)
        name = tree.get("annotations", {}).get("id")
        if not name or name in names or _UNPRINTABLE.search(name):
            raise rule.error("the rule needs a unique name", 'put @id("some-name") before it')
        names.append(name)
        for named in _namespaces_in(tree):
            if "*" in named or not covers_namespace(namespace, named):
                raise rule.error(
                    f"the rule names `{json.dumps(named)}`, which is not within {namespace}",
                    "name the policy's namespace or one below it, without wildcards",
                )


def namespaces_named(text: str) -> list[str]:
    """The namespaces that the rules mention; raises `PolicyError`."""
    return [name for rule in split_rules(text) for name in _namespaces_in(parse_rule(rule))]


def with_new_names(rule: str, namespace: Callable[[str], str], org: tuple[str, str]) -> str:
    """A rule with other names for its namespaces, and for the organisation `org`: old, then new.

    `namespace` gets each string that may be a namespace or a pattern, and returns others unchanged.
    """
    matches = [match for match in _TOKEN.finditer(rule) if not match[0].startswith("//")]
    tokens = [match[0] for match in matches]
    spelled = " ".join(tokens)
    for position in reversed([n for n, token in enumerate(tokens) if token.startswith('"')]):
        text, before = tokens[position][1:-1], tokens[max(0, position - 3) : position]
        is_entity = before[-1:] == ["::"]
        is_beside_org = "org" in (*before[:1], *tokens[position + 5 : position + 6])  # `==` is two
        names_namespace = "resource . name" in spelled and not is_beside_org
        if before[:1] == ["@"]:
            continue
        if before[-2] == "Namespace" if is_entity else names_namespace and namespace(text) != text:
            text = namespace(text)
        elif is_entity and before[-2] in ("Org", "Agent") and text.partition("/")[0] == org[0]:
            text = org[1] + text.removeprefix(org[0])
        elif not is_entity and ". org" in spelled and text == org[0]:
            text = org[1]
        match = matches[position]
        rule = f'{rule[: match.start()]}"{text}"{rule[match.end() :]}'
    return rule


def parse_rule(rule: Rule) -> Any:
    """The tree of a rule from `split_rules`, in Cedar's JSON format; raises `PolicyError`."""
    import cedarpy

    try:
        parsed = json.loads(cedarpy.policies_to_json_str(rule.text))
    except ValueError as error:
        raise rule.error(str(error), _SYNTAX_HINT) from None
    if parsed["templates"]:
        raise rule.error("templates are not supported", "replace the slot with an entity")
    return parsed["staticPolicies"]["policy0"]


def _namespaces_in(tree: Any) -> Iterator[str]:
    stack = [tree["resource"], tree["conditions"]]
    while stack:
        match stack.pop():
            case {"type": "Hive::Namespace", "id": str(name)}:
                yield name
            case dict(node):
                stack += node.values()
            case list(items):
                stack += items


@cache
def _schema() -> cedarpy.Schema:
    import cedarpy

    return cedarpy.Schema.from_str(SCHEMA)


@lru_cache(maxsize=256)
def _compile(text: str) -> cedarpy.PolicySet:
    """Rules without a `permit` only restrict, so everything else is permitted."""
    import cedarpy

    rules = split_rules(text)
    texts = [rule.text for rule in rules]
    if all(parse_rule(rule)["effect"] == "forbid" for rule in rules):
        texts.append("permit (principal, action, resource);")
    return cedarpy.PolicySet.from_str("\n".join(texts))


def compile_error(text: str) -> str:
    """Why the installed engine cannot use these rules; "" if it can."""
    try:
        _compile(text)
    except (ValueError, PolicyError) as error:
        return f"the rules cannot be compiled: {error}"
    return ""


def denial(text: str, request: Request) -> str:
    """Why the rules deny a request; "" if they allow it."""
    import cedarpy

    entities = _entities(request)
    question = {
        "principal": entities[0]["uid"],
        "action": _uid("Action", request.action),
        "resource": _uid("Namespace", request.namespace),
        "context": {"region": request.region, "cross_region": request.cross_region},
    }
    try:
        result = cedarpy.is_authorized(question, _compile(text), entities, _schema())
    except (ValueError, PolicyError) as error:
        return f"the rules cannot be evaluated: {error}"
    if result.diagnostics.errors:
        return f"the rules cannot be evaluated: {min(result.diagnostics.errors)}"
    if result.allowed:
        return ""
    names = sorted(result.diagnostics.id_annotations_by_reason.values())
    return f"forbidden by rule {', '.join(names)}" if names else "no rule permits it"


def _entities(request: Request) -> list[dict[str, Any]]:
    """The agent, then the namespace with all its ancestors: without them `in` would be false."""
    agent = {
        "uid": _uid("Agent", f"{request.org}/{request.agent}"),
        "parents": [_uid("Org", request.org)],
        "attrs": {
            "name": request.agent,
            "org": request.org,
            "owner": request.owner,
            "assertions": request.assertions,
        },
    }
    entities, name = [agent], request.namespace
    while name:
        parent = name.rpartition("/")[0]
        parents = [_uid("Namespace", parent)] if parent else []
        entities.append(
            {"uid": _uid("Namespace", name), "parents": parents, "attrs": {"name": name}}
        )
        name = parent
    return entities


def _uid(kind: str, name: str) -> dict[str, str]:
    return {"type": f"Hive::{kind}", "id": name}
