"""Decides where a home's namespaces go, and which rights its agents get there."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import count
from typing import Any, Final

from hive.api.admin.moving import Survey
from hive.errors import ConfigError, NotPermitted
from hive.federation.invites import ORG, OrgInvite, read_token
from hive.lazy_dataclass import dataclass
from hive.memory.namespaces import COMMONS, SEGMENT_COUNT_MAX, is_namespace, prefixes_of
from hive.memory.scopes import segment_of
from hive.memory.sharing import PRIVATE_SUFFIX
from hive.node.identity.agent_table import CLIENT
from hive.node.issuer.own_machines import personal_namespace
from hive.node.presentation.views import View
from hive.trust.capability import (
    ACTIONS,
    ALL_ACTIONS,
    DEFAULT_ACTIONS,
    FORGET_OWN,
    ISSUE_AGENT,
    RECALL,
    covers_namespace,
)
from hive.trust.crypto.armour import unarmour
from hive.trust.identity.invite import INVITE, Invite, split_checkpoint
from hive.trust.identity.issuing import names_of
from hive.trust.identity.standbys import has_standby_mark

_AGENT_ACTIONS: Final = ALL_ACTIONS & ~ISSUE_AGENT


@dataclass(frozen=True, slots=True)
class Offer:
    """What an invite of either kind offers."""

    federation: str
    org: str
    node_name: str
    addresses: tuple[str, ...]
    rights: tuple[tuple[str, int], ...]
    """Prefixes with their action bits."""
    shared: tuple[str, ...]
    """Prefixes that other organisations are known to own too."""
    is_new_org: bool
    assertions: tuple[str, ...] = ()
    """What the new node may assert of an agent, under each of `rights`."""
    is_standby: bool = False
    personal: str = ""
    """The inviter's personal namespace, if the invite is for their own machine."""
    has_org_moved: bool = False
    """Set after joining: another node of the old organisation has moved here first."""
    taken_names: tuple[str, ...] = ()
    """Set after joining: the moving agents whose names belong to different agents here."""
    shared_projects: tuple[str, ...] = ()
    """Set after joining: the namespaces in which the person shares or has shared projects."""

    @classmethod
    def of(cls, untrusted: str) -> Offer:
        """Ignores the invite's expiry, which matters only until the node has joined."""
        kind, body = read_token(untrusted)
        if kind == ORG:
            org = OrgInvite.from_body_untrusted(body)
            rights = tuple((name, ALL_ACTIONS) for name in org.namespaces)
            shared = (COMMONS, *org.shared)
            return cls(
                org.federation.hex(),
                org.name,
                "",
                org.addresses,
                rights,
                shared,
                is_new_org=True,
                assertions=org.assertions,
            )
        body = body if kind else split_checkpoint(unarmour(INVITE, untrusted.encode()))[0]
        node = Invite.from_body_untrusted(body)
        issuable = [right for right in node.capabilities if right.actions & ISSUE_AGENT]
        rights = tuple((right.prefix, right.actions) for right in issuable)
        if node.kind != "node" or not rights:
            hint = "ask for `hive invite NAME --writer` or `hive invite NAME --kind org`"
            raise ConfigError("this invite does not let a node issue agents", hint=hint)
        federation = node.federation.hex()
        assertions = set.intersection(*(set(right.assertions) for right in issuable))
        return cls(
            federation,
            node.org,
            node.name,
            node.addresses,
            rights,
            (COMMONS,),
            is_new_org=False,
            assertions=tuple(sorted(assertions)),
            is_standby=has_standby_mark(node.capabilities),
            personal=personal_namespace(node.capabilities),
        )

    def involves_standby(self, survey: Survey) -> bool:
        """Whether the home joins an existing organisation, and is or becomes a full standby."""
        return not self.is_new_org and (self.is_standby or survey.get("has_standbys", False))

    def merges(self, survey: Survey) -> bool:
        """Whether the home's personal namespace becomes the inviter's."""
        return bool(self.personal) and self.involves_standby(survey)

    def is_shared(self, name: str) -> bool:
        return any(covers_namespace(each, name) for each in self.shared)

    def default_prefix(self, node_name: str) -> str:
        """The first private prefix. If it is a whole organisation's, this node's name below it."""
        prefix = next((name or self.org for name, _ in self.rights if not self.is_shared(name)), "")
        if not prefix:
            hint = "ask for an invite with a private namespace"
            raise ConfigError("the invite offers only shared namespaces", hint=hint)
        return (
            prefix if self.is_new_org or "/" in prefix or not node_name else f"{prefix}/{node_name}"
        )

    def personal_prefix(self, enrolled_name: str, agent: str) -> str:
        """The default for a personal home, once the issuer has named its node.

        Only a reusable invite gives a node another name than its own, and no two get the same.
        """
        if self.node_name in ("", enrolled_name):
            return self.default_prefix(self.node_name or agent)
        segment = enrolled_name if is_namespace(enrolled_name) else segment_of(enrolled_name)
        return f"{self.default_prefix('')}/{segment}"


class Plan:
    """A checked move. The constructor raises a `HiveError` if something would not fit."""

    queues_overtaken_values = True
    """Whether a value whose key has changed in the new home is kept there, as a refused write."""

    def __init__(self, offer: Offer, survey: Survey, into: str, default_agent: str) -> None:
        self.offer = offer
        self.survey = survey
        self.into = into
        self.default_agent = default_agent
        self._set_apart = _set_apart(survey, into)
        if offer.is_shared(into):
            raise shared_error(into)
        needed = survey["actions"] | RECALL | FORGET_OWN
        covering = [bits for name, bits in offer.rights if covers_namespace(name, into)]
        self._actions = next((bits for bits in covering if bits & needed == needed), 0)
        if not self._actions:
            offered = ", ".join(name for name, _ in offer.rights)
            raise NotPermitted(
                f"the move needs {', '.join(names_of(needed))} in {into}; the invite gives less",
                hint=f"choose --into below one of {offered}, or ask for another invite",
            )
        self.with_default_rights = {
            each["name"]
            for each in survey["agents"]
            if each["name"] != default_agent and self._is_unrestricted(each, DEFAULT_ACTIONS)
            if not self.kept_assertions(each)
        }
        """The agents that were issued without `--allow`. They get the new home's default rights."""
        self.agents = {
            each["name"]: capabilities
            for each in survey["agents"]
            if not (each["revoked"] or each["origin"] or each["key"] == CLIENT)
            if each["name"] == default_agent or each["name"] not in offer.taken_names
            if (capabilities := self._capabilities_of(each)) is not None
        }
        """The agents to issue again. No capabilities means all the namespaces of the invite."""
        self.must_be_vacant = False
        """Set if the person did not choose `into`, so that it must not be another home's."""
        self.unknown_revocations: list[str] = []
        """After the transfer: whom this node knew to be revoked, and the first node did not."""
        self.unsent_count = 0
        """After the transfer: the writes that are refused or still wait in the new outbox."""
        self._require_distinct_names()

    @property
    def widened_agents(self) -> set[str]:
        """The inception of a restricted default agent that gains rights, and so loses its tokens.

        The default agent gets all that the invite offers, because it signs for the other agents.
        """
        return {
            each["inception"]
            for each in self.survey["agents"]
            if each["name"] == self.default_agent and not self._is_unrestricted(each)
            if not all(self._had(each, *right) for right in self.offer.rights)
        }

    @property
    def agents_without_tokens(self) -> set[str]:
        """By inception. A following standby gets its tokens from the node that moved first, which
        may have revoked some of them meanwhile."""
        gets_shared = (
            self.is_following and self.offer.is_standby and self.survey.get("has_standbys")
        )
        return self.widened_agents | {
            agent["inception"]
            for agent in self.survey["agents"]
            if gets_shared or agent["name"] in self.offer.taken_names
        }

    def kept_assertions(self, agent: View) -> tuple[str, ...]:
        """The agent's assertions that the new node may make too.

        An organisation that a personal home joins has not vouched for that home's agents. The
        default agent gets the invite's rights without any.
        """
        is_own_org = self.offer.is_new_org or not self.survey["is_personal"]
        if not is_own_org or agent["name"] == self.default_agent:
            return ()
        return tuple(each for each in assertions_of(agent) if each in self.offer.assertions)

    def _had(self, agent: View, name: str, bits: int) -> bool:
        return any(
            not regions and covers_namespace(self.namespace(prefix), name)
            for prefix, held, regions in self._rights_of(agent)
            if not bits & _AGENT_ACTIONS & ~held
        )

    def _rights_of(self, agent: View) -> list[tuple[str, int, list[str]]]:
        """Prefixes, action bits and regions. The regions of the whole organisation are no limit."""
        everywhere = set(self.survey.get("regions", ()))
        return [
            (
                each["prefix"],
                sum(ACTIONS[name] for name in each["actions"]) & _AGENT_ACTIONS,
                [] if set(each["regions"]) == everywhere else each["regions"],
            )
            for each in agent["capabilities"]
        ]

    def _is_unrestricted(self, agent: View, actions: int = _AGENT_ACTIONS) -> bool:
        held = self._rights_of(agent)
        return all((name, actions, []) in held for name in self.survey["owned"])

    @property
    def is_following(self) -> bool:
        """Whether another node has moved the organisation, so that most re-issues exist."""
        return self.offer.has_org_moved or not (self.survey["is_personal"] or self.offer.is_new_org)

    @property
    def is_merging(self) -> bool:
        """Whether the home's memories join those of the same person's other machine."""
        is_default = self.offer.merges(self.survey) and self.into == self.offer.default_prefix("")
        return is_default and self.survey["is_personal"]

    def namespace(self, old: str) -> str:
        """The new name. A tree that is already named like the destination keeps its names."""
        personal = self.survey.get("namespace", "")
        if self.is_merging and personal and covers_namespace(personal, old):
            return self._beside_shared(self.offer.personal + old.removeprefix(personal))
        for prefix, parent in self._set_apart.items():
            if covers_namespace(prefix, old):
                return f"{parent}/{old}"
        return old if _root(old) == self.into else f"{self.into}/{old}"

    def _beside_shared(self, merged: str) -> str:
        """Turns `home/shop/api` into `home/shop.private/api` if the person shares `home/shop`.

        Releases up to 0.9 shared a project under the name that every machine derives for it.
        """
        for shared in self.offer.shared_projects:
            if covers_namespace(shared, merged):
                return self._private_sibling(shared) + merged.removeprefix(shared)
        return merged

    def _private_sibling(self, shared: str) -> str:
        """A name that the old home does not use. No stop or invite chooses one like `shop.01`."""
        old = self.survey["namespace"] + shared.removeprefix(self.offer.personal)
        used = {tree for name in self.survey["namespaces"] for tree in prefixes_of(name)}
        if old + PRIVATE_SUFFIX not in used and is_namespace(shared + PRIVATE_SUFFIX):
            return shared + PRIVATE_SUFFIX
        suffixes = (f".0{number}" for number in count(1))
        return shared + next(suffix for suffix in suffixes if old + suffix not in used)

    @property
    def destinations(self) -> tuple[str, ...]:
        """`into`, and the namespaces that receive re-issues."""
        return (self.into, *map(self.namespace, self.survey["namespaces"]))

    def aliases(self, default_namespace: str) -> dict[str, str]:
        """The old trees by their first segment. An unused `commons` becomes the federation's.

        So does that of a personal home, if the invite shares `commons`.
        """
        used = [*self.survey["namespaces"], default_namespace]
        used += (name for name in self.survey["owned"] if _root(name) != COMMONS)
        for agent in self.survey["agents"]:
            if self.agents.get(agent["name"]):
                used += (each["prefix"] for each in agent["capabilities"])
        roots = sorted({_root(name) for name in used} - {"", self.into})
        offers_commons = any(_root(name) in ("", COMMONS) for name, _ in self.offer.rights)
        if COMMONS in roots and offers_commons and self.survey["is_personal"]:
            roots.remove(COMMONS)
        return {root: self.namespace(root) for root in roots}

    def _capabilities_of(self, agent: View) -> list[Mapping[str, Any]] | None:
        """A restricted agent keeps its rights under the new names; None if none are left."""
        is_unrestricted = self._is_unrestricted(agent) or agent["name"] in self.with_default_rights
        assertions = self.kept_assertions(agent)
        if (is_unrestricted and not assertions) or agent["name"] == self.default_agent:
            return []
        rights = zip(self._rights_of(agent), agent["capabilities"], strict=True)
        kept: list[Mapping[str, Any]] = [
            {
                "prefix": self.namespace(prefix),
                "actions": names_of(bits & self._actions),
                "regions": regions,
                "assertions": [each for each in assertions if each in right["assertions"]],
            }
            for (prefix, bits, regions), right in rights
            if bits & self._actions
        ]
        return kept or None

    def _require_distinct_names(self) -> None:
        taken: dict[str, str] = {}
        moved = self.aliases("")  # an unused `commons` takes no name
        owned = (name for name in self.survey["owned"] if _root(name) in moved)
        for old in (*self.survey["namespaces"], *owned):
            new = self.namespace(old)
            if not is_namespace(new):
                raise ConfigError(
                    f"{old} would become {new}, which is too long or has more than "
                    f"{SEGMENT_COUNT_MAX} segments",
                    hint="choose a shorter --into",
                )
            if taken.setdefault(new, old) != old:
                hint = f"choose another --into, such as {self.into}/moved"
                raise ConfigError(f"{old} and {taken[new]} would both become {new}", hint=hint)


def _set_apart(survey: Survey, into: str) -> dict[str, str]:
    """The new parent of each shared tree whose usual new name is already in use.

    A partner's `home/notes` would become `bob/home/notes`, where bob's own notes may be. It goes
    to `bob/shared.1/home/notes` instead, so that a partner's choice of name cannot block a move.
    """
    if survey["is_personal"]:
        return {}
    stored = (*survey["namespaces"], *survey.get("emptied", ()))
    used = {prefix for name in (*stored, *survey["owned"]) for prefix in prefixes_of(name)}
    parents = (f"{into}/shared.{number}" for number in count(1))
    parent = next(name for name in parents if name not in used)
    return {
        prefix: parent
        for prefix in survey["owned"]
        if _root(prefix) != into and _root(into) == into and f"{into}/{prefix}" in used
    }


def shared_error(namespace: str) -> NotPermitted:
    return NotPermitted(
        f"other organisations can read {namespace}, so nothing is moved there",
        hint="choose a private namespace with --into",
    )


def _root(namespace: str) -> str:
    return namespace.partition("/")[0]


def assertions_of(*agents: View) -> tuple[str, ...]:
    """The assertions on any capability of these agents."""
    rights = (right for agent in agents for right in agent["capabilities"])
    return tuple(sorted({each for right in rights for each in right["assertions"]}))
