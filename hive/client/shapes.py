"""The keyword arguments and results of the clients' typed methods.

A test compares the options with the operations' declarations, which a client cannot import without
loading the whole node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal, TypedDict

from hive.api.calls.arguments import (
    Dated,
    Filters,
    HistoryFilters,
    MemoryChanges,
    MemoryFields,
    Queueing,
    ReadOptions,
)


class Acting(TypedDict, total=False):
    """The agent to act as; by default the caller, or the home's agent."""

    agent: str | None


class Scoped(Acting, total=False):
    """Any user or session id, or a list of ids. Each selects a child of the namespace."""

    scope_id: str | Sequence[str] | None


class Place(Scoped, total=False):
    """Who acts where. On a read, `namespace` is another name for `prefix`."""

    namespace: str | None


class AggregateOptions(Scoped, total=False):
    """Options of `aggregate`."""

    by: Literal["tag", "relation", "time"] | None
    top: int | None
    labels: Sequence[str]
    discover: bool
    interval: Literal["hour", "day", "week", "month", "year"] | None
    tags: Sequence[str]
    kinds: Sequence[str]
    since: str | int | None
    until: str | int | None
    rho: float | None
    timeout_s: float


class ClaimOptions(Place, total=False):
    """Options of `claim` and `claim_renew`."""

    ttl_s: int


class WaitOptions(Acting, total=False):
    """Options of `wait_durable`."""

    durability: str
    timeout_s: float


class WriteOptions(Place, Queueing, WaitOptions, total=False):
    """Options of every write."""


class BatchOptions(WriteOptions, Dated, total=False):
    """Options of `remember_many`."""

    once: bool
    check_locally: bool


class MemoryOptions(WriteOptions, MemoryFields, total=False):
    """Options of `remember`."""

    parents: Sequence[str]
    once: bool
    key: str | None
    if_absent: bool
    if_version: str | None
    check_locally: bool


class UpdateOptions(Place, Queueing, MemoryChanges, total=False):
    """Options of `update`."""

    if_current: bool
    branch: bool
    check_locally: bool


class SearchOptions(Place, ReadOptions, HistoryFilters, total=False):
    """Options of `search`."""

    prefix: str
    count: int
    offset: int
    budget_tokens: int | None
    reach: Literal["local", "federation"]
    timeout_s: float
    fold: bool
    strong_only: bool
    exclude_disputed: bool


class RecallOptions(SearchOptions, total=False):
    """Options of `recall`."""

    exact: bool


class PageOptions(Acting, ReadOptions, total=False):
    """Options of every paged operation."""

    count: int
    cursor: str


class KeyOptions(Place, total=False):
    """Names a memory by its key."""

    key: str | None
    org: str | None


class GetOptions(KeyOptions, ReadOptions, total=False):
    """Options of `get`."""

    reach: Literal["local", "federation"]
    timeout_s: float


class HistoryOptions(PageOptions, KeyOptions, total=False):
    """Options of `history`."""


class ListOptions(PageOptions, Place, HistoryFilters, total=False):
    """Options of `list`."""

    prefix: str
    offset: int
    brief: bool


class ChangesOptions(PageOptions, Place, total=False):
    """Options of `changes`."""

    prefix: str
    wait_s: float
    from_start: bool
    query: str
    where: Mapping[str, Any] | None
    key_prefix: str
    reach: Literal["local", "federation"]


class TaxonomyOptions(Place, ReadOptions, total=False):
    """Options of `taxonomy`."""

    prefix: str
    depth: int


class ForgetOptions(Place, Queueing, total=False):
    """Options of every forget."""

    reason: str
    dry_run: bool
    allow_blocked: bool


class ForgetKeyOptions(ForgetOptions, total=False):
    """Options of `forget`."""

    key: str | None
    if_version: str | None
    check_locally: bool


class ForgetMatchingOptions(ForgetOptions, Filters, total=False):
    """Options of `forget_matching`."""

    prefix: str
    contains: str
    links: bool | None
