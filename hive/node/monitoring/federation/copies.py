"""Reports what a node's backups lack of its organisation, and which data has a single copy."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, TypedDict

import trio

from hive.errors import HiveError
from hive.node.assembly.parts import NodeParts
from hive.node.home import ISSUER, ORG, ROOT
from hive.node.monitoring import backlog
from hive.node.monitoring.federation.lost_voters import is_replaced
from hive.node.presentation.labels import listed_names
from hive.node.reporting.findings import Code, Finding
from hive.node.retirement.holdings import Survey
from hive.protocol.roster.members import Member

_SECOND_COPY: Final = (
    "Add a node that may hold it (`hive invite NAME --standby --region REGION`), or widen another "
    "node's `interest`. Until then, run `hive backup` regularly on the node that has it."
)


class Gap(TypedDict):
    """A namespace or key that this node lacks."""

    name: str
    nodes: list[str]
    """The nodes that answered and have it."""
    unreached: list[str]
    """The other nodes that may have it."""


async def take_survey(node: NodeParts) -> Survey:
    """Leaves out the silent identities that a restored node has replaced."""
    survey = await node.holdings.survey()
    silent = [member for member in survey.silent if not is_replaced(node, member.org, member.node)]
    return Survey(node, survey.answered, silent)


def missing_namespaces(survey: Survey) -> list[Gap]:
    return [
        _gap(name, survey.holders(name), survey.possible_holders(name))
        for name in survey.elsewhere()
    ]


def missing_keys(node: NodeParts, survey: Survey) -> list[Gap]:
    """The keys of the organisation that this node lacks, or whose successors it lacks."""
    own = survey.find(node.own.inception)
    chain = node.trust.chain_of(node.own.record)
    if own is None or chain is None or node.trust.root is None:
        return []
    is_holder = any(key.holder == chain.org_name for key in node.trust.root.record.keys)
    issuers = [member for member in survey.silent if member.may_issue]
    gaps = []
    for name in (ROOT, ORG, ISSUER) if is_holder or survey.key_holders(ROOT) else (ORG, ISSUER):
        if roles := [role for role in (name, f"next {name}") if role not in own.holdings.keys]:
            holders = survey.key_holders(roles[-1]) or survey.key_holders(roles[0])
            gaps.append(_gap(roles[0], holders, issuers))
    return gaps


def _gap(name: str, holders: Iterable[Member], unreached: Iterable[Member]) -> Gap:
    return Gap(
        name=name,
        nodes=[member.name for member in holders],
        unreached=[member.name for member in unreached],
    )


def data_warnings(node: NodeParts, survey: Survey) -> list[str]:
    found = [
        f"this backup lacks {names}: run `hive backup` {place}"
        for place, names in _by_place(missing_namespaces(survey), "on a node that has it").items()
    ]
    if node.settings.interest and survey.silent:
        names = listed_names(member.name for member in survey.silent)
        found.append(
            f"this backup lacks what is outside this node's interest; not reached: {names}"
        )
    return found


def lag_warnings(node: NodeParts) -> list[str]:
    if node.networking.first_catch_up.is_pending() or backlog.measure(node).is_behind:
        return ["this node has not caught up, so the backup may lack writes: repeat it later"]
    return []


def key_warnings(gaps: Iterable[Gap]) -> list[str]:
    return [
        f"this node's backups lack these keys: {names}. Run `hive keys backup` {place}"
        for place, names in _by_place(gaps, "with `--dir` on the offline keyring").items()
    ]


def _by_place(gaps: Iterable[Gap], default: str) -> dict[str, str]:
    grouped: dict[str, list[str]] = {}
    for gap in gaps:
        if gap["nodes"]:
            place = f"on {' or '.join(gap['nodes'])}"
        elif gap["unreached"]:
            place = (
                f"on a node that was not reached and may have it: {listed_names(gap['unreached'])}"
            )
        else:
            place = default
        grouped.setdefault(place, []).append(gap["name"])
    return {place: ", ".join(names) for place, names in grouped.items()}


async def single_copy_report(node: NodeParts) -> tuple[list[Finding], list[str]]:
    """Findings and advice. An organisation's only node gets advice, since it expects no replica."""
    try:
        survey = await take_survey(node)
        stored = await trio.to_thread.run_sync(_stored_namespaces, node)
    except HiveError as error:  # another finding reports the damaged key file or store
        return [], [f"Copies were not counted: {error}."]
    by_node: dict[str, list[str]] = {}
    shown = await node.driver.erased_scopes.visible(stored)
    for name, member in _single_copies(node, survey, shown).items():
        by_node.setdefault(member.name, []).append(name)
    details = [f"only {holder} has {listed_names(names)}" for holder, names in by_node.items()]
    if len(survey.answered) + len(survey.silent) == 1:
        return [], [f"Run `hive backup` regularly, because {detail}." for detail in details]
    cause = "Some of this organisation's data has a single copy, which is lost with its disk."
    return [Code.SINGLE_COPY.finding(cause, _SECOND_COPY, detail) for detail in details], []


def _stored_namespaces(node: NodeParts) -> list[str]:
    """Empty if Postgres has a second copy of them."""
    if node.storage.postgres:
        return []
    return [name for name in node.store.namespaces() if node.store.heads(name, 1)]


def _single_copies(node: NodeParts, survey: Survey, stored: list[str]) -> dict[str, Member]:
    """A silent node or a partner's node counts as a copy if it may hold the namespace.

    So does a partner whose nodes are unknown. Without a governance log, a node forgets at each
    restart the partners' nodes that have written nothing that it stores.
    """
    access = node.access
    org = node.own.org
    members = node.roster.local_members()
    partners = [member for member in members if member.org != org]
    is_excluded = node.writes.is_excluded_by_rights
    has_unknown_nodes = bool(node.governance.orgs_without(members))
    found = {}
    for name in (*stored, *survey.elsewhere()):
        if org not in access.holders.owners(name) or access.policies.is_retired(name):
            continue
        if has_unknown_nodes and node.governance.orgs_without(members, name):
            continue
        silent = (each for each in survey.possible_holders(name) if not is_excluded(each, name))
        holders = [*survey.holders(name), *silent]
        orgs = access.holders.of(name)
        regions = (
            each.region for each in partners if each.org in orgs and not is_excluded(each, name)
        )
        if len(holders) == 1 and not any(access.may_be_in((region,), name) for region in regions):
            found[name] = holders[0]
    return found
