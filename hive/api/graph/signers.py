"""The filters `org` and `author` of graph queries."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

from hive.api.calls.call import Call
from hive.api.calls.filters import orgs_named
from hive.api.calls.schema import ECHO_MAX
from hive.errors import ConfigError, NotFound
from hive.graph.model import Scope
from hive.node.presentation import views
from hive.trust.records import AgentRecord
from hive.wire.ids import Inception

Org = Annotated[str | None, "Only this organisation's links, by its name or id."]
Author = Annotated[str | None, "Only this agent's links, by its name or id."]


def signed_by(call: Call, scope: Scope, org: str | None, author: str | None) -> Scope:
    """The scope with these filters. It refuses a name that fits several organisations."""
    orgs = set(orgs_named(call, org)) if org else set()
    authors: set[Inception] = set()
    if author:
        agents = _agents_named(call, author)
        agents = {agent: owner for agent, owner in agents.items() if not org or owner in orgs}
        if not agents:
            raise NotFound(
                f"{org} has no agent {author[:ECHO_MAX]!r}", hint="leave out `org`, or correct it"
            )
        authors = set(agents)
        orgs = set(agents.values())
    if len(orgs) > 1:
        raise _ambiguous(call, org, author, sorted(orgs))
    if not orgs:
        return scope
    return replace(scope, org=orgs.pop().hex(), authors=tuple(sorted(map(bytes.hex, authors))))


def _agents_named(call: Call, name: str) -> dict[Inception, Inception]:
    """Each agent with this name or id, and its organisation."""
    trust = call.node.trust
    named = views.authors(trust, name)
    return {
        Inception(signed.record.inception): Inception(chain.org)
        for signed in trust.named(name, call.now_ms)
        if isinstance(signed.record, AgentRecord) and signed.record.inception in named
        if (chain := trust.chain_of(signed.id))
    }


def _ambiguous(
    call: Call, org: str | None, author: str | None, orgs: list[Inception]
) -> ConfigError:
    ids = " or ".join(id.hex() for id in orgs)
    if org:
        return ConfigError(f"several organisations are named {org}", hint=f"give the id: {ids}")
    trust = call.node.trust
    chains = (trust.chain_of(signed.id) for signed in trust.named(author or "", call.now_ms))
    names = sorted({chain.org_name for chain in chains if chain and chain.org in orgs})
    return ConfigError(
        f"several organisations have an agent {author}: {', '.join(names)}",
        hint="also give `org`, or give the agent's id",
    )
