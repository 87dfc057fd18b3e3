"""Declares an operation. Its signature and docstring define it for every interface."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from functools import cached_property
from types import new_class
from typing import Annotated, Any, Final, TypeVar, get_args, get_type_hints, is_typeddict

import trio

from hive.api.calls.arguments import Dated, Queueing, ReadOptions, ScopeId
from hive.api.calls.bounds import TooLarge, is_small, require_bounded
from hive.api.calls.results import Warned
from hive.api.calls.schema import Invalid, JsonType, Schema, compile_type, object_type
from hive.errors import ConfigError, DeltaTooLarge
from hive.trust.capability import RECALL

Handler = Callable[..., Awaitable[Mapping[str, Any]]]
H = TypeVar("H", bound=Handler)

_Agent = Annotated[
    str | None, "The agent to act as. Only the operator may name another than itself."
]
_AllowBlocked = Annotated[bool, "With `dry_run`: do not fail for a needed approval or an outage."]
_PLANNED: Final = frozenset({"cut_off_drop", "forget", "forget_matching", "link_many"})
"""The operations whose dry run also serves to plan the real call."""
_ABOUT_OTHER_NODES: Final = frozenset(
    {"doctor", "governance_status", "peer_tree", "peers", "policy_pending", "subject_requests"}
)
_REPORTS: Final = frozenset(
    {
        *("aggregate", "claim_list", "policy_action"),
        *("audit_export", "audit_log", "audit_reads", "backup", "bundle", "originals_bundle"),
        *("cut_off_list", "dashboard_entries", "dashboard_namespaces", "dashboard_search"),
        *("dashboard_graph", "dashboard_match"),
        *("outbox_list", "subject_export", "subject_find", "subject_requests"),
    }
)
"""Besides reads, the operations whose answer is stored data."""
_SELECTING: Final = frozenset({"cut_off_drop", "cut_off_restore", "forget", "forget_matching"})
"""The operations that change the entries that their filters select."""


class Cost(Enum):
    """What the work of one call may grow with. `tests/architecture/test_costs.py` counts it."""

    ANSWER = "answer"
    """Only its arguments and its answer."""
    NAMESPACE = "namespace"
    """Also the entries of each namespace that it works on, including the forgotten ones."""
    STORE = "store"
    """Also the other namespaces and their entries."""


@dataclass(frozen=True)
class Operation:
    """One operation. Its types are compiled once, on first use."""

    name: str
    handler: Handler
    agents: bool = False
    """Whether agents may call it; otherwise only the operator may."""
    read_only: bool = False
    destructive: bool = False
    tool: str = ""
    """Its MCP tool name, if it has a conventional one."""
    needs: int = 0
    """Capability action bits, any of which makes it useful; reported by `capabilities`."""
    outbox: bool = False
    """Whether it sees queued writes and, if it writes, can be queued."""
    stores_deltas: bool = True
    """False if it `needs` a right to write, but changes something else."""
    is_tool: bool = True
    """False if MCP does not offer it, because only hive's own commands have a use for it."""
    cost: Cost | None = None
    """Each of hive's own operations declares it. A program's operation need not."""

    @property
    def description(self) -> str:
        """The handler's docstring."""
        return inspect.getdoc(self.handler) or ""

    @cached_property
    def parameters(self) -> tuple[inspect.Parameter, ...]:
        """The handler's parameters after the `Call`."""
        return tuple(inspect.signature(self.handler).parameters.values())[1:]

    @cached_property
    def is_read(self) -> bool:
        """Whether its purpose is to return stored content."""
        return self.read_only and bool(self.needs & RECALL)

    @cached_property
    def returns_data(self) -> bool:
        """Whether its answer is stored data, and so warns on a node that is not current."""
        return self.is_read or self.name in _REPORTS

    @cached_property
    def selects(self) -> bool:
        """Whether arguments such as `source` and `scope_id` select stored entries."""
        return self.returns_data or self.name in _SELECTING

    @cached_property
    def reports_on_other_nodes(self) -> bool:
        """Whether its answer comes from other nodes, and so warns on a node without a network."""
        return self.name in _ABOUT_OTHER_NODES

    @cached_property
    def is_write(self) -> bool:
        """Whether its purpose is to store deltas of the acting agent."""
        return self.stores_deltas and not self.read_only and bool(self.needs & ~RECALL)

    @cached_property
    def confines_ids(self) -> bool:
        """Whether `namespace` says where the ids that it names must be, and not where to write."""
        has_id = any(each.name in ("id", "ids", "items") for each in self.parameters)
        has_destination = self.place and not (self.read_only or self.destructive)
        return self.agents and has_id and bool(self.needs) and not has_destination

    @cached_property
    def is_feed(self) -> bool:
        """Whether clients poll it, so that most results are empty."""
        return any(each.name == "wait_s" for each in self.parameters)

    @cached_property
    def place(self) -> str:
        """The parameter that says where an agent's operation works: `prefix`, `namespace` or ""."""
        names = {each.name for each in self.parameters} & {"prefix", "namespace"}
        return names.pop() if self.agents and len(names) == 1 else ""

    @cached_property
    def argument_types(self) -> dict[str, Any]:
        """The annotation of each argument: the handler's, and those that its kind of call adds."""
        hints = get_type_hints(self.handler, include_extras=True)
        types: dict[str, Any] = {}
        for each in self.parameters:
            if each.kind is each.VAR_KEYWORD:  # **options: Unpack[a TypedDict of optional keys]
                types |= _fields_of(get_args(hints[each.name])[0])
            else:
                types[each.name] = hints[each.name]
        if self.place == "prefix":
            types["namespace"] = Annotated[str | None, "Another name for `prefix`."]
        elif self.confines_ids and not self.place:
            types["namespace"] = Annotated[str | None, "Fail unless `id` is in it."]
        if self.place or self.confines_ids:
            types["scope_id"] = ScopeId
        if self.agents and self.is_read:
            types |= _fields_of(ReadOptions)
        if self.outbox and self.is_write:
            types |= _fields_of(Queueing)
        if self.is_write and self.name.endswith("_many"):
            types |= _fields_of(Dated)
        if self.name in _PLANNED:
            types["allow_blocked"] = _AllowBlocked
        return types | ({"agent": _Agent} if self.agents else {})

    @cached_property
    def request(self) -> JsonType:
        """The type of the arguments object."""
        fields = {name: compile_type(hint) for name, hint in self.argument_types.items()}
        required = []
        for each in self.parameters:
            if each.kind is each.VAR_KEYWORD:
                continue
            if each.default is each.empty:
                required.append(each.name)
            elif each.default not in (None, ()):
                field = fields[each.name]
                fields[each.name] = replace(field, schema=field.schema | {"default": each.default})
        return object_type(fields, required)

    @cached_property
    def result_type(self) -> Any:
        """The annotation of the result. It includes the warnings that the read gate can add."""
        hint = get_type_hints(self.handler, include_extras=True)["return"]
        has_dry_run = any(each.name == "dry_run" for each in self.parameters)
        may_warn = self.returns_data or self.reports_on_other_nodes or has_dry_run
        if may_warn and is_typeddict(hint) and "warnings" not in hint.__annotations__:
            return new_class(hint.__name__, (hint, Warned))
        return hint

    @cached_property
    def result(self) -> JsonType:
        """The type of the result."""
        return compile_type(self.result_type)

    @property
    def request_schema(self) -> Schema:
        """JSON Schema of the arguments, without references. Shared: copy before changing it."""
        return self.request.schema

    @property
    def result_schema(self) -> Schema:
        """JSON Schema of the result, without references. Shared: copy before changing it."""
        return self.result.schema

    def validate(self, arguments: object) -> None:
        """Raises a `ConfigError` or `DeltaTooLarge` that names the first invalid argument."""
        if not isinstance(arguments, Mapping):
            raise ConfigError(f"{self.name}: arguments must be named", hint="send a JSON object")
        try:
            require_bounded(arguments, self.request.schema)
            self.request.check(arguments)
        except Invalid as invalid:
            where = self.name
            match invalid.path:
                case ("items", int(position), *rest):
                    where, invalid.path = f"item {position}", tuple(rest)
            hint = invalid.hint or "docs/reference/api.md lists the arguments of each operation"
            error = DeltaTooLarge if isinstance(invalid, TooLarge) else ConfigError
            raise error(f"{where}: {invalid}", hint=hint) from None


async def validate(operation: Operation, arguments: object) -> None:
    """`Operation.validate`; in a worker thread for a large request, so that others are served."""
    if is_small(arguments):
        operation.validate(arguments)
    else:
        await trio.to_thread.run_sync(operation.validate, arguments)


def _fields_of(options: type) -> dict[str, Any]:
    return get_type_hints(options, include_extras=True)


DECLARED: Final[dict[str, Operation]] = {}
"""Operations of the topic modules imported so far; read it through `hive.api.registry`."""


def operation(
    *,
    name: str = "",
    agents: bool = False,
    read_only: bool = False,
    destructive: bool = False,
    tool: str = "",
    needs: int = 0,
    outbox: bool = False,
    stores_deltas: bool = True,
    is_tool: bool = True,
    cost: Cost | None = None,
) -> Callable[[H], H]:
    """Registers `async def handler(call: Call, ...)`. See `Operation` for the options."""

    def register(handler: H) -> H:
        key = name or handler.__name__
        assert key not in DECLARED, f"operation {key} is declared twice"
        DECLARED[key] = Operation(
            key,
            handler,
            agents,
            read_only,
            destructive,
            tool,
            needs,
            outbox,
            stores_deltas,
            is_tool,
            cost,
        )
        return handler

    return register
