"""Relates the old home's entries and agents to their counterparts in the new one."""

from __future__ import annotations

from collections.abc import Sequence

from hive.api.calls.admission import decide, decide_expiry
from hive.api.calls.call import OPERATOR, Call, SharedState, agent_name
from hive.errors import StateError
from hive.memory.deltas.delta import ACTION_OF, Delta, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import former_ids, is_copy_of
from hive.moving.plan import Plan
from hive.node.node import Node
from hive.policy.decisions import ALLOW
from hive.wire.ids import DeltaId, Inception, RecordId


class Reissues:
    """Both nodes are open in this process, so no client writes to either."""

    def __init__(self, old: Node, new: Node, plan: Plan) -> None:
        self.old, self.new, self.plan = old, new, plan
        self.new_ids: dict[DeltaId, DeltaId] = {}
        """The id that stands for each old id or blinded id, as far as the move has got."""
        self._shared, self._calls = SharedState(new), dict[str, Call]()
        self._names = {
            bytes.fromhex(each["inception"]): each["name"]
            for each in plan.survey["agents"]
            if each["name"] in plan.agents
        }

    def original(self, id: DeltaId) -> Delta:
        if (held := self.old.store.delta(id)) is None:
            raise StateError(f"{id.hex()[:12]} can no longer be read", hint="run `hive repair`")
        return held.delta

    def of(self, original: DeltaId) -> Held | None:
        """The reissue that this node wrote, or when it follows, that its organisation wrote."""
        new = self.new
        for held in filter(None, map(new.store.delta, new.store.reissues_of(original))):
            header = held.delta.header
            is_own = header.writer == new.own.inception or (
                self.plan.is_following and new.trust.org_of(RecordId(header.leaf)) == new.own.org
            )
            stands_for_it = original in former_ids(header) and not is_copy_of(header, original)
            if is_own and held.state is not State.VOID and stands_for_it:
                return held
        return None

    @property
    def written(self) -> list[DeltaId]:
        """The reissues, also those of an earlier run, and everything else that this run wrote."""
        others = (id for each in self._calls.values() for id in each.stored)
        return list(dict.fromkeys([*self.new_ids.values(), *others]))

    async def default_agent(self) -> Call:
        return await self._call(self.plan.default_agent)

    async def author(self, original: Header) -> Call:
        """The agent of the same name if it may write this; otherwise the default agent."""
        call = await self._call(self._names.get(original.author, self.plan.default_agent))
        name = self.plan.namespace(original.namespace)
        may_expire = not expires_at_ms(original) or decide_expiry(call, name).effect == ALLOW
        is_allowed = may_expire and _may_write(call, Kind(original.kind), name)
        return call if is_allowed else await self.default_agent()

    async def forgetter(self, reissues: Sequence[Held]) -> Call:
        """Their one author if it is here and may forget them; otherwise the default agent."""
        header = reissues[0].delta.header
        if (name := agent_name(self.new, Inception(header.author))) in self.plan.agents:
            call = await self._call(name)
            is_author = all(each.delta.header.author == call.agent for each in reissues)
            if is_author and _may_write(call, Kind.FORGET, header.namespace):
                return call
        return await self.default_agent()

    async def _call(self, name: str) -> Call:
        if name not in self._calls:
            self._calls[name] = Call(self.new, self._shared, OPERATOR, name, read_only=False)
            await self.new.agents.use(self._calls[name].agent)
        return self._calls[name]


def _may_write(call: Call, kind: Kind, namespace: str) -> bool:
    return call.allows(ACTION_OF[kind], namespace) and decide(call, kind, namespace).effect == ALLOW
