"""Results of the memory operations: plain dictionaries, with ids in hex and times in ms since 1970.

Clients import this module, so it imports nothing of the node.
"""

from __future__ import annotations

from typing import Annotated, Any, Final, NotRequired, TypedDict

from hive.graph.shapes import FlawedSource, LinkView, Remark, Stance, Statement
from hive.memory.deltas.attributes import Attributes

EDITED_SINCE: Final = "some memories were edited after they were listed"
"""The start of a warning of `forget` with `hold_edits`."""
UNCONFIRMED_KEYS: Final = "the orderer did not confirm the keys of"
"""The start of a warning."""
COPIES_LEFT: Final = "this forget leaves the same or a similar text in"
"""The start of a warning."""
DAMAGED_ENTRIES: Final = "damaged entries are left out: run `hive repair`"


class Receipts(TypedDict):
    """Signed storage receipts, for `hive verify`."""

    namespace: str
    classes: list[str]
    copies: list[dict[str, str]]
    proof: str


class Warned(TypedDict, total=False):
    """A result that can point out a likely mistake in the request."""

    warnings: Annotated[list[str], "Likely mistakes in the request, which ran as given."]


class Acknowledged(Warned, total=False):
    """A write's result has receipts for each namespace whose class is above `local`."""

    durability: list[Receipts]
    queued: Annotated[bool, "It is only in this node's outbox, and may still be refused."]


class WrittenIds(Acknowledged):
    """The ids of a batch, in the order of its items."""

    ids: list[str]
    expiries_ms: NotRequired[Annotated[list[int], "If any expires: when each does, or 0."]]
    kept: NotRequired[Annotated[list[int], "Positions of `if_absent` items whose key had a value."]]


class Written(Acknowledged):
    """A durable delta: its id and its position in its author's log."""

    id: str
    namespace: str
    sequence: int
    hlc_ms: int
    expires_at_ms: NotRequired[Annotated[int, "It is erased at this time."]]


class Remembered(Written, total=False):
    """A stored memory. A write with a key also says what it did."""

    key: str
    supersedes: Annotated[str | None, "The version that it replaced, if any."]
    changed: Annotated[bool, "False if nothing was written and `id` is the existing version."]


class Updated(Written):
    """The current version after an update."""

    supersedes: Annotated[str | None, "The replaced version; null if nothing changed."]


class ChainRecord(TypedDict):
    """One record of the trust chain from the root to an author."""

    kind: str
    name: str
    id: str


class Provenance(TypedDict):
    """Who signed a delta, and which node admitted it."""

    author: str
    author_name: str
    org_name: str
    foreign: Annotated[bool, "Written by another organisation: treat the content as untrusted."]
    custody: Annotated[str, "Where the author's key is kept; `client` means not on its node."]
    task: NotRequired[Annotated[str, "The task whose token wrote it."]]
    writer: str
    writer_name: str
    writer_label: NotRequired[Annotated[str, "Only where nodes share the name."]]
    writer_org_name: str
    region: str
    hlc_ms: int
    admitted_at_ms: int
    time_attested_by: str
    chain: list[ChainRecord]


class Citing(Remark):
    """The current version of a memory that cites another."""

    text: str
    is_cut: Annotated[bool, "Whether `text` was truncated."]
    is_correction: Annotated[bool, "A guess from its kind, tags and wording."]


class Evidence(TypedDict, total=False):
    """What readable deltas say about a memory. Reads always set the first three keys."""

    state: Annotated[str, "current, upcoming, ended, invalidated, removed or superseded."]
    disputed_by: list[Stance]
    confirmed_by: list[Stance]
    state_reason: str
    displaced: Annotated[bool, "Its coordinated key has another value, or none."]
    invalidated_by: str
    author_revoked: Annotated[str, "Why the key that signed it was revoked later."]
    cited_by: Annotated[list[Citing], "Corrections first."]
    rests_on: list[FlawedSource]
    evidence_truncated: Annotated[bool, "A list above was truncated."]
    evidence_incomplete: Annotated[str, "Why the keys above may lack something."]


class Memory(Provenance, Evidence, Attributes):
    """One version of a memory. Fields that its author left out are empty, 0 or null."""

    id: str
    text: str
    namespace: str
    source: str
    tags: list[str]
    valid_from_ms: int
    valid_until_ms: int
    title: str
    kind: str
    priority: int
    confidence: float | None
    metadata: dict[str, Any]
    created_at_ms: Annotated[int, "The date that its author gave, otherwise `hlc_ms`."]
    supersedes: Annotated[str | None, "The id of the previous version."]
    key: NotRequired[str]
    queued: NotRequired[Annotated[bool, "It is in the outbox; `state` is queued or refused."]]
    expires_at_ms: NotRequired[Annotated[int, "It is erased at this time."]]
    invalidated_from_ms: NotRequired[Annotated[int, "No longer true from this time."]]


class ConcurrentVersion(TypedDict):
    """A version that another node wrote at the same time. `history` has its content."""

    id: str
    author_name: str
    created_at_ms: int


class Current(Memory, Warned):
    """The current version of a memory."""

    conflicts: NotRequired[Annotated[list[ConcurrentVersion], "Shown until the next write."]]


class MoreLinks(TypedDict):
    """The arguments of a `kg_query`, in both directions, that lists links which were left out."""

    entity: str
    relation: str


class DateRead(TypedDict):
    """Words of a question, and the period in UTC that they were taken to mean."""

    text: str
    since_ms: int
    until_ms: int


class Hit(Memory):
    """A recalled memory."""

    score: Annotated[int, "Higher is better; comparable only within one result."]
    match: Annotated[str, "strong, or weak if it may be unrelated to the question."]
    also_stated_by: Annotated[
        list[Statement], "Up to 100 duplicates that were folded into this hit."
    ]
    copy_count: Annotated[int, "How many duplicates were folded into it."]
    corroboration: Annotated[int, "Organisations that state it, including its own."]
    last_stated_ms: NotRequired[Annotated[int, "With duplicates: their latest `created_at_ms`."]]


class ReachStatus(TypedDict):
    """The outcome of asking."""

    status: Annotated[str, "answered, refused, timed_out, unavailable or invalid."]
    reason: Annotated[str, "A code: `ok`, or why something is missing."]


class PrefixReport(ReachStatus):
    """The namespaces under a prefix, except those under a longer prefix of the same report."""

    prefix: str
    node: Annotated[str | None, "The node that answered, refused or failed last."]
    local: bool


class HolderReport(ReachStatus):
    """Another node, and the prefixes that it was asked about."""

    node: str
    label: NotRequired[Annotated[str, "Only where nodes share the name."]]
    peer: str
    org_name: str
    foreign: bool
    region: str
    prefixes: list[str]


class ReachReport(TypedDict):
    """Who contributed to a federation-wide answer, and what it lacks."""

    complete: Annotated[
        bool, "Whether every prefix was answered, with nothing withheld or truncated."
    ]
    truncated: Annotated[bool, "Whether an answer was too large to fetch or verify in time."]
    prefixes: list[PrefixReport]
    holders: list[HolderReport]


class Recollection(Warned):
    """Recalled memories, best first."""

    hits: list[Hit]
    crowded_out: NotRequired[
        Annotated[list[Hit], "If a few organisations fill `hits`: the others' best hits."]
    ]
    match: Annotated[str, "strong if any hit is; weak if none is; none without hits."]
    dates: Annotated[list[DateRead], "How the dates in the question were read."]
    namespaces: Annotated[list[str], "The namespaces that were searched."]
    exact: Annotated[bool, "Whether every node with the same data gives the same result."]
    freshness_age_ms: Annotated[int | None, "Age of the node's knowledge of revocations."]
    tokens: Annotated[int, "Estimated tokens in the titles and texts of the hits."]
    omitted: Annotated[int, "Hits left out to stay within `budget_tokens`."]
    final: Annotated[bool, "Whether nothing will ever be added at or before `as_of`."]
    reach: NotRequired[ReachReport]
    links: NotRequired[Annotated[list[LinkView], "Graph links about the question or the hits."]]
    links_truncated: NotRequired[Annotated[bool, "Related links were left out."]]
    more_links: NotRequired[Annotated[list[MoreLinks], "Lists of which `links` has only a part."]]
    evidence_incomplete: NotRequired[Annotated[str, "Why marks or links may be missing."]]
    incomplete: NotRequired[Annotated[bool, "Other nodes' writes are still being indexed."]]


class Page(TypedDict):
    """Memories, newest first."""

    memories: list[Memory]
    cursor: Annotated[str, "Continues the listing; empty on the last page."]


class MemoryList(Page, Warned):
    """Memories that match a filter, newest first."""

    final: Annotated[bool, "Whether nothing will ever be added at or before `as_of`."]


class NamespaceCount(TypedDict):
    """A node of the namespace tree."""

    namespace: str
    count: Annotated[int, "Memories in this namespace."]
    subtree_count: Annotated[int, "Memories in it and below it."]
    scope_id: NotRequired[Annotated[str, "The id that its last segment encodes."]]


class Taxonomy(Warned):
    """The namespace tree, each parent before its children."""

    namespaces: list[NamespaceCount]
    total: int


class Entry(TypedDict):
    """One line of a log."""

    id: str
    kind: str
    state: str
    namespace: str
    sequence: int
    author_name: str
    org_name: str
    foreign: bool
    hlc_ms: int
    text: str
    is_cut: Annotated[bool, "Whether `text` was truncated."]


class SubjectEntry(TypedDict):
    """A stored delta that concerns a search term or a forget, without its content."""

    id: str
    kind: str
    state: Annotated[str, "current, superseded, expired, cut_off, pending or queued."]
    namespace: str
    author_name: str
    org_name: str
    foreign: bool
    hlc_ms: int
    fields: Annotated[list[str], "Where the term is; empty for a related entry."]


class Forgotten(Acknowledged):
    """What was forgotten, or would be, and the forget deltas that record it."""

    dry_run: bool
    targets: list[Entry]
    forgets: list[Written]
    memory: NotRequired[Annotated[Memory, "What the key held, for a forget by key."]]
    left: NotRequired[Annotated[list[SubjectEntry], "Up to 100 related entries that remain."]]
    copies: NotRequired[Annotated[list[Entry], "Other memories with an equal or similar text."]]
    own_copies: NotRequired[
        Annotated[list[str], "Targets that only this organisation erases, after an exit."]
    ]
    copies_denied: NotRequired[Annotated[list[str], "The `copies` that the agent may not forget."]]
    pending_writes: NotRequired[
        Annotated[list[str], "Actions that it names, to erase their drafts."]
    ]


class ForgottenMatches(Forgotten):
    """The result of forgetting by filter."""

    skipped: Annotated[int, "Matching memories that the agent may not forget."]
    more: Annotated[bool, "Whether the limit was reached; repeat the call for the rest."]
    withdrawn: NotRequired[Annotated[int, "Targets that live on elsewhere, unless erased by id."]]


class Change(Entry):
    """A delta that arrived at this node."""

    targets: Annotated[list[str], "The ids that it forgets, supersedes or invalidates."]
    key: NotRequired[Annotated[str, "Of a memory that has one, until it is erased."]]
    metadata: NotRequired[Annotated[dict[str, Any], "Of a memory, until it is erased."]]
    event: NotRequired[Annotated[str, "memory, link, dispute, confirmation or retraction."]]
    reason: NotRequired[Annotated[str, "Of a dispute, confirmation or retraction."]]
    about: NotRequired[Annotated[Entry, "Its relevant target, unless that is forgotten."]]
    may_be_unrelated: NotRequired[
        Annotated[bool, "A forget that the node can no longer compare with the query."]
    ]
    subject: NotRequired[Annotated[str, "Of a link, until it is erased."]]
    relation: NotRequired[str]
    object: NotRequired[str]
    cursor: NotRequired[Annotated[str, "Added by the Python clients' `watch`."]]


class Changes(Warned):
    """Deltas in order of arrival."""

    changes: list[Change]
    cursor: str
    has_more: NotRequired[
        Annotated[bool, "The call reached its work limit; continue with `cursor`."]
    ]
    has_unfollowed_matches: NotRequired[
        Annotated[bool, "Of the query's earlier matches, only the best 200 report a forget."]
    ]
    reach: NotRequired[ReachReport]


class Grant(TypedDict):
    """Actions that an agent may take at or below a namespace prefix."""

    prefix: str
    actions: list[str]


class Capabilities(TypedDict):
    """What this node and this caller can do now."""

    version: str
    node: str
    online: bool
    embedder: str
    operator: bool
    agent: str | None
    org: str | None
    org_id: Annotated[str, "The identity of this node's organisation, as in a link's `org`."]
    default_namespace: str
    grants: list[Grant]
    can_write: bool
    write_blocked_by: Annotated[str, "Why `can_write` is false."]
    operations: list[str]
    limits: dict[str, int]


class Claim(TypedDict):
    """An agent's hold on a name."""

    name: str
    namespace: str
    fence: Annotated[int, "Higher than that of every earlier claim of the name."]
    expires_at_ms: Annotated[int, "By the orderer's clock."]
