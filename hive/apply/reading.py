"""Reads and checks set-up files. Every mistake is a `ConfigError` that names its file and line.

Each file is read once, and the digest covers exactly the text that was parsed. So a file that
changes during a run changes nothing that the run signs.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from hive.addresses import parse_seed
from hive.apply import toml_values
from hive.apply.desired import (
    FORMAT,
    PLAIN,
    STANDBY,
    WRITER,
    Desired,
    DesiredAgent,
    DesiredNode,
    DesiredPolicy,
    Line,
    Member,
    Right,
    Root,
    Version,
    code_of,
)
from hive.apply.toml_values import Value
from hive.decoding import decode_text, line_of
from hive.errors import ConfigError, MalformedFrame
from hive.federation.invites import ATTEMPT_MAX
from hive.federation.rights import NODE_QUOTA_MAX
from hive.memory.namespaces import COMMONS
from hive.node.home import require_agent_name, require_names, require_org, require_record_name
from hive.node.placement import CELL, ZONE, require_place, require_region
from hive.policy import document
from hive.policy.model import PolicyError
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX
from hive.protocol.consensus.history.checkpoint import start_from
from hive.trust.capability import (
    ACTIONS,
    ASSERTION_COUNT_MAX,
    CAPABILITY_COUNT_MAX,
    REGION_COUNT_MAX,
)
from hive.trust.identity.issuing import NODE_QUOTA, NodePlace
from hive.trust.records import KEY_COUNT_MAX

FILE_BYTES_MAX: Final = 8 * 1_024 * 1_024
POLICY_COUNT_MAX: Final = 4_096
REVISION_MAX: Final = 2**53 - 1
_HEADER: Final = ("format", "revision", "federation")
_PRIVATE_KEYS: Final = (*_HEADER, "members")
_SHARED_KEYS: Final = (
    *_PRIVATE_KEYS,
    "checkpoint",
    "root",
    "voters",
    "faults",
    "freshness_issuers",
    "policies",
)
_OWN_KEYS: Final = ("nodes", "agents")
_MEMBER_KEYS: Final = (
    "id",
    "address",
    "invited_by",
    "attempt",
    "namespaces",
    "shared",
    "regions",
    "assertions",
    "node_quota",
    *_OWN_KEYS,
)
_NODE_KEYS: Final = ("role", "region", "zone", "cell", "allow", "assertions")


def read_files(paths: Sequence[Path]) -> Desired:
    """Reads the shared file and at most one private file, in either order."""
    texts = [_read_text(path) for path in paths]
    tops = [toml_values.parse(text, str(path)) for path, text in zip(paths, texts, strict=True)]
    for top in tops:
        _require_format(top)
    files = sorted(zip(tops, texts, strict=True), key=lambda file: not _is_shared(file[0]))
    if len(files) > 2 or any(_is_shared(top) for top, _ in files[1:]):
        hint = "give the shared file, and at most one private file with nodes and agents"
        raise files[-1][0].line.error("this file is one too many", hint)
    desired = _shared_file(*files[0])
    return _with_private_file(desired, *files[1]) if files[1:] else desired


def _read_text(path: Path) -> str:
    try:
        if path.exists() and not path.is_file():
            raise ConfigError(f"{path} is not a regular file", hint="check the path")
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        hint = "check the path and its permissions"
        raise ConfigError(f"{path} cannot be read: {error.strerror}", hint=hint) from None
    if len(content) > FILE_BYTES_MAX:
        hint = "check that this is the right file"
        raise ConfigError(f"{path} exceeds {FILE_BYTES_MAX:,} bytes", hint=hint)
    try:
        return document.normalise(decode_text(content))
    except UnicodeDecodeError as error:
        raise Line(str(path), line_of(error)).error("invalid UTF-8", "save it as UTF-8") from None


def _require_format(top: Value) -> None:
    """Comes first, because a newer format may have keys that this release does not know."""
    if "format" not in top.raw:
        hint = f"a set-up file starts with `format = {FORMAT}`; `hive apply --print` writes one"
        raise top.line.error("`format` is missing", hint)
    value = top.get("format", None)
    if value.integer(1, REVISION_MAX) != FORMAT:
        raise value.line.error(f"this release reads only format {FORMAT}", "upgrade hive")


def _is_shared(top: Value) -> bool:
    members = top.get("members", {}).named(require_record_name)
    return any("id" in member.named(str) for member in members.values())


def _id(value: Value) -> str:
    return value.text("[0-9a-fA-F]{64}", "all 64 hexadecimal digits of the id").lower()


def _shared_file(top: Value, text: str) -> Desired:
    found = top.table(_SHARED_KEYS, *_PRIVATE_KEYS)
    members = _members(found["members"])
    voters = _voters(top.get("voters", []), members)
    policies = _policies(top.get("policies", []))
    for key in ("faults", "freshness_issuers", "policies"):
        if top.raw.get(key) and not voters:
            raise found[key].line.error(f"`{key}` needs voters", 'add `voters = ["ORG/NODE"]`')
    digest = code_of("file", text, [each.policy.source for each in policies])
    return Desired(
        federation=_id(found["federation"]),
        federation_line=found["federation"].line,
        versions={"shared": Version(found["revision"].integer(1, REVISION_MAX), digest)},
        checkpoint=top.get("checkpoint", "").checked_text(_require_checkpoint),
        members=members,
        root=_root(found["root"], members) if "root" in found else None,
        voters=voters,
        faults=_faults(found["faults"], len(voters)) if "faults" in found else None,
        issuers=_member_names(top.get("freshness_issuers", []), members),
        policies=policies,
    )


def _with_private_file(desired: Desired, top: Value, text: str) -> Desired:
    found = top.table(_PRIVATE_KEYS, *_PRIVATE_KEYS)
    if _id(found["federation"]) != desired.federation:
        raise found["federation"].line.error("the two files name different federations")
    members = dict(desired.members)
    for name, value in found["members"].named(lambda name: _require_member(name, members)).items():
        value.table(_OWN_KEYS)
        member = members[name]
        listed = {
            "nodes": {node.name for node in member.nodes},
            "agents": {agent.name for agent in member.agents},
        }
        for key in _OWN_KEYS:
            for own_name, entry in value.get(key, {}).named(str).items():
                if own_name in listed[key]:
                    raise entry.line.error(f"`{entry.key}` is in both files", "remove one")
        members[name] = _with_nodes_and_agents(member, value)
    version = Version(found["revision"].integer(1, REVISION_MAX), code_of("file", text))
    return replace(desired, members=members, versions={**desired.versions, "private": version})


def _require_checkpoint(text: str) -> None:
    try:
        start_from(bytes.fromhex(text))
    except ValueError, MalformedFrame:
        hint = "copy the line from `hive apply --print` on a member's node"
        raise ConfigError("invalid `checkpoint`", hint=hint) from None


# Members.


def _members(table: Value) -> dict[str, Member]:
    values = table.named(require_record_name)
    if not values:
        raise table.line.error("there are no members", "add what `hive org entry NAME` prints")
    members = {name: _member(name, value) for name, value in values.items()}
    names_by_id: dict[str, str] = {}
    for name, member in members.items():
        if (other := names_by_id.setdefault(member.id, name)) != name:
            raise member.line.error(f"{name} has the id of {other}", "see `hive org entry`")
        if member.invited_by:
            with values[name].get("invited_by", "").checking():
                _require_sponsor(member, members)
    return members


def _member(name: str, value: Value) -> Member:
    found = value.table(_MEMBER_KEYS, "id")
    regions = value.get("regions", []).texts(REGION_COUNT_MAX, _require_region_name)
    member = Member(
        name=name,
        id=_id(found["id"]),
        line=found["id"].line,
        address=found["address"].checked_text(parse_seed) if "address" in found else "",
        invited_by=value.get("invited_by", "").text(),
        attempt=value.get("attempt", 1).integer(1, ATTEMPT_MAX),
        private=value.get("namespaces", [name]).texts(CAPABILITY_COUNT_MAX, require_names),
        shared=value.get("shared", [COMMONS]).texts(CAPABILITY_COUNT_MAX, require_names),
        regions=tuple(sorted(regions)),
        assertions=_assertions(value),
        node_quota=value.get("node_quota", NODE_QUOTA).integer(1, NODE_QUOTA_MAX),
        nodes=(),
        agents=(),
    )
    if member.invited_by and not member.private:
        raise found["namespaces"].invalid("at least one private namespace")
    with value.checking():
        require_org(name, member.namespaces, member.assertions)
    return _with_nodes_and_agents(member, value)


def _require_member(name: str, members: Mapping[str, Member]) -> None:
    if name not in members:
        raise ConfigError(f"no member is named {name[:64]!r}", hint="add it under `members`")


def _member_names(value: Value, members: Mapping[str, Member]) -> tuple[str, ...]:
    return tuple(sorted(value.texts(KEY_COUNT_MAX, lambda name: _require_member(name, members))))


def _require_sponsor(member: Member, members: Mapping[str, Member]) -> None:
    seen = {member.name}
    name = member.invited_by
    while name:
        _require_member(name, members)
        if name in seen:
            hint = "the founder has no `invited_by`"
            raise ConfigError(f"{name} would have to join before itself", hint=hint)
        seen.add(name)
        name = members[name].invited_by
    if not members[member.invited_by].address:
        hint = f'add `address = "HOST:PORT"` to members.{member.invited_by}'
        raise ConfigError(f"{member.invited_by} has no address", hint=hint)


def _require_region_name(region: str) -> None:
    require_place(NodePlace(region, ZONE, CELL))


def _assertions(table: Value) -> tuple[str, ...]:
    def check(assertion: str) -> None:
        require_org(COMMONS, (), [assertion])

    return tuple(sorted(table.get("assertions", []).texts(ASSERTION_COUNT_MAX, check)))


# Nodes and agents.


def _with_nodes_and_agents(member: Member, table: Value) -> Member:
    nodes = table.get("nodes", {}).named(require_record_name).items()
    agents = table.get("agents", {}).named(require_agent_name).items()
    return replace(
        member,
        nodes=(*member.nodes, *(_node(name, value, member) for name, value in nodes)),
        agents=(*member.agents, *(_agent(name, value) for name, value in agents)),
    )


def _node(name: str, value: Value, member: Member) -> DesiredNode:
    found = value.table(_NODE_KEYS)
    roles = f"{PLAIN}|{WRITER}|{STANDBY}"
    node = DesiredNode(
        name=name,
        role=value.get("role", PLAIN).text(roles, f'"{WRITER}" or "{STANDBY}"'),
        region=value.get("region", "").text(),
        zone=value.get("zone", "").text(),
        cell=value.get("cell", "").text(),
        rights=_rights(value),
    )
    if "allow" in found and node.role != WRITER:
        raise found["allow"].line.error("only a writer has `allow`", f'add `role = "{WRITER}"`')
    with value.checking():
        require_place(NodePlace(node.region or "local", node.zone or ZONE, node.cell or CELL))
        if node.region:
            require_region(node.region, member.regions)
    return node


def _agent(name: str, value: Value) -> DesiredAgent:
    value.table(("allow", "assertions", "token"), "allow")
    has_token = value.get("token", False).flag()
    return DesiredAgent(name=name, rights=_rights(value), has_token=has_token)


def _rights(table: Value) -> tuple[Right, ...]:
    assertions = _assertions(table)
    allow = table.get("allow", [])
    items = allow.items(CAPABILITY_COUNT_MAX)
    if not items and (assertions or "allow" in table.raw):
        raise allow.invalid('at least one right, such as ["acme/notes=remember,recall"]')
    return tuple(_right(item, assertions) for item in items)


def _right(value: Value, assertions: tuple[str, ...]) -> Right:
    prefix, _, names = value.text().partition("=")
    actions = set(ACTIONS) if names == "all" else {name.strip() for name in names.split(",")}
    if not prefix or not actions <= set(ACTIONS):
        raise value.invalid(f"NAMESPACE=all, or NAMESPACE= and some of {','.join(ACTIONS)}")
    with value.checking():
        require_names(prefix)
    return Right(prefix, tuple(sorted(actions)), assertions)


# The root, the voters and the policies.


def _root(value: Value, members: Mapping[str, Member]) -> Root:
    found = value.table(("holders", "threshold"), "holders", "threshold")
    if not (holders := _member_names(found["holders"], members)):
        raise found["holders"].invalid("at least one member")
    return Root(holders, found["threshold"].integer(1, len(holders)))


def _voters(value: Value, members: Mapping[str, Member]) -> tuple[str, ...]:
    def check(voter: str) -> None:
        org, separator, node = voter.partition("/")
        if not separator:
            raise ConfigError(f"invalid voter {voter[:64]!r}", hint="write it as ORG/NODE")
        _require_member(org, members)
        require_record_name(node)

    return tuple(sorted(value.texts(VOTER_COUNT_MAX, check)))


def _faults(value: Value, voter_count: int) -> int:
    faults = value.integer(0, VOTER_COUNT_MAX)
    if faults and voter_count <= 3 * faults:
        problem = f"`faults = {faults}` needs at least {3 * faults + 1} voters"
        raise value.line.error(problem, "add voters, or lower it")
    return faults


def _policies(value: Value) -> tuple[DesiredPolicy, ...]:
    found: dict[str, DesiredPolicy] = {}
    for item in value.items(POLICY_COUNT_MAX):
        source, start = _policy_source(item)
        with policy_errors_at(start):
            policy = document.check(source)
        if policy.namespace in found:
            problem = f"{policy.namespace} has two policies"
            raise item.line.error(problem, "combine them in one file")
        found[policy.namespace] = DesiredPolicy(policy, start)
    return tuple(found.values())


def _policy_source(item: Value) -> tuple[str, Line]:
    if isinstance(item.raw, dict):
        source = item.table(("source",), "source")["source"]
        return document.normalise(source.text()), Line(item.file, source.line.number + 1)
    path = Path(item.file).parent / item.text(r"[^\0]+", "a policy file's path")
    with item.checking():
        return _read_text(path), Line(str(path), 1)


@contextmanager
def policy_errors_at(start: Line) -> Iterator[None]:
    """Turns a `PolicyError` into one that names the file, for a policy that begins at `start`."""
    try:
        yield
    except PolicyError as error:
        at = re.match(r"line (\d+): ", str(error))
        assert at is not None
        line = Line(start.file, start.number + int(at[1]) - 1)
        raise line.error(str(error)[at.end() :], error.hint) from None
