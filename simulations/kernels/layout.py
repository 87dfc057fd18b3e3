"""How a cell lies in memory: a few tables of integers, and the names of their columns.

Members are numbered by rank, the order of their peer ids, which is the order that the machine
iterates in; `who` knows the number that each has in the world. What a member holds of another is a
row of `pair`. Statements lie in `pool` once, and messages carry their rows. A time that is not set
is -1; incarnations are real ones.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from .compiled import IS_COMPILED

Array = Any

NONE: Final = -1
QUEUE_MAX: Final = 512
"""Statements waiting to be said by one member; the kernel ends where more would."""
ARENA_BITS: Final = 20
"""Words of messages on their way, as a power of two; the oldest is written over."""
POOL_MAX: Final = 1 << 20
"""Statements that one cell signs."""
HEAP_MAX: Final = 1 << 16
"""Events that wait."""
ACCUSATIONS_MAX: Final = 10
DUE_MAX: Final = 128
PENDING_MAX: Final = 64
NOTES_MAX: Final = 1 << 22
ROOTS_KEPT: Final = 256
BUCKETS: Final = 32
STATEMENTS_PER_MESSAGE: Final = 7
HELPERS_MAX: Final = 5


Cell = Any
"""The tables of one cell, as the compiler has them: one record, passed as one pointer."""

# Settings, in the order of `settings_of`.
(
    S_PROBE, S_PING_TIMEOUT, S_PING_RETRY, S_ATTEMPTS, S_HELPERS, S_NACK, S_HEALTH_MAX,
    S_MULTIPLIER, S_FLOOR, S_FACTOR, S_CONFIRMATIONS, S_PER_ORG, S_ACCUSE_BURST, S_ACCUSE_REFILL,
    S_HALF_LIFE, S_FLAP_LIMIT, S_FLAP_REUSE, S_FLAP_CEILING, S_GOSSIP, S_FANOUT, S_SENDS,
    S_QUEUE_MAX, S_DIGEST, S_EXCHANGE_BURST, S_EXCHANGE_REFILL, S_SIGNATURES, S_RELAYS,
    S_IN_ZONE, S_BETWEEN_ZONES, S_SPREAD, S_LOSS, S_INCARNATION, S_MEMBERS,
    S_ANSWERS_BURST, S_ANSWER_REFILL,
) = range(35)  # fmt: skip
SETTING_COUNT: Final = 35

# Counters of a cell.
G_NOW, G_EVENTS, G_HEAP, G_ARENA, G_POOL, G_FIRST, G_LAST, G_NOTES, G_TOLD = range(9)
COUNTER_COUNT: Final = 9

# A member of itself.
(
    UP, TICK_AT, STANDS_UNTIL, STARTED, INCARNATION, TOKEN, HEARD_AT, HEALTH, GOSSIP_AT, SIGNS_AT,
    URGENT, DUE_COUNT, SIGNING_COUNT, PROBING, SEQUENCE, SUBJECT, BEGAN_AT,
    ENDS_AT, VERDICT_AT, PINGS, HELPER_COUNT, NACK_COUNT, ACKED, STARTS_AT, OFFERS, OFFERS_AT,
    SUSPICION_AT, LIVE_COUNT, SOUGHT_COUNT, TIMER_COUNT, FLAP_COUNT, RELAY_COUNT, QUEUE_COUNT,
    HAS_RENEWED, POSTED, LATENCY, LUCK, DRAWS, STREAM, TRACE, GENUINE_COUNT, GENUINE_HEAD,
    BYTES, ORGS_LIVE, CRASHED_AT, IS_HALF, HALF_LUCK, HELPER,
) = range(48)  # fmt: skip
NACKED: Final = HELPER + HELPERS_MAX
"""For each helper: -2 silent, -1 a nack that says nothing, else the row of its statement."""
MEMBER_COLUMNS: Final = NACKED + HELPERS_MAX

# Lists of ranks.
LIVE, SOUGHT, TIMERS, FLAPS = range(4)
LIST_COUNT: Final = 4

# A member of another.
(
    STANDING, SEEN, PROOF, ACCUSATION_COUNT, ACCUSER_FULL_AT, EXCHANGE_FULL_AT,
    T_BEGAN_AT, T_DEADLINE, T_SHORTEST, T_WANTED, T_ASKS, F_MILLI, F_AT, F_SUPPRESSED,
    NACKS_FULL_AT, ACCUSATION,
) = range(16)  # fmt: skip
PAIR_COLUMNS: Final = ACCUSATION + ACCUSATIONS_MAX

# Standings, as the wire has them.
SAYS_ALIVE, SAYS_SUSPECT, SAYS_DEAD, SAYS_LEFT = range(4)

# A statement.
AUTHOR, ABOUT, SAYS, AT, ROOT, INDEX, COUNT = range(7)
# A statement to be signed.
D_ABOUT, D_SAYS, D_AT, D_TO, D_SEQUENCE = range(5)
# A ping under way for another.
R_OWN, R_REQUESTER, R_SEQUENCE, R_SUBJECT, R_LEFT, R_RETRY_AT, R_NACK_AT = range(7)
RELAY_COLUMNS: Final = 7
# What the member at work is told next.
P_KIND, P_COUNT, P_ROWS = range(3)
PENDING_COLUMNS: Final = P_ROWS + 8 * 5
TOLD_VERIFIED, TOLD_SIGNED = range(2)
# Who a member is.
NUMBER, ORG, ZONE, BUCKET = range(4)

# Happenings, as `membership_trace` marks them.
MESSAGE, TICK, STALL, CRASH, LIE = range(1, 6)
SAW_ALIVE, SAW_SUSPECTED, SAW_DIED, SAW_REFUTED = range(1, 5)

# Messages, as `settled.KINDS` counts them.
(PING, PING_REQUEST, ACK, NACK, GOSSIP, OFFER, BUCKET_DIGESTS, SUMMARY, PULL) = range(1, 10)

# A message's first words in the arena: place, sender, mark, then kind and its fields.
A_SERIAL, A_SENDER, A_MARK, A_KIND, A_FIRST = range(5)

MEMBERS_MAX: Final = 512
LIES_MAX: Final = 450
"""One each four seconds of the longest run."""
ORGS_MAX: Final = 64
RELAYS_MAX: Final = 64

TABLES: Final = np.dtype(
    [
        ("s", "i8", (SETTING_COUNT,)),  # settings
        ("g", "i8", (COUNTER_COUNT,)),  # what the cell counts: time, events, rows in use
        ("m", "i8", (MEMBERS_MAX, MEMBER_COLUMNS)),  # what each member holds of itself
        # ranks: live, sought, suspected, flapping
        ("lists", "i4", (MEMBERS_MAX, LIST_COUNT, MEMBERS_MAX)),
        ("pair", "i4", (MEMBERS_MAX, MEMBERS_MAX, PAIR_COLUMNS)),  # what each holds of each
        ("orgs", "i4", (MEMBERS_MAX, ORGS_MAX)),  # live members of each, as each member sees it
        ("answers", "i4", (MEMBERS_MAX, ORGS_MAX)),  # when each may be answered in full again
        ("queue", "i4", (MEMBERS_MAX, QUEUE_MAX, 2)),  # statements to be said: row, times said
        ("due", "i8", (MEMBERS_MAX, DUE_MAX, 5)),  # statements to be signed
        ("relays", "i8", (MEMBERS_MAX, RELAYS_MAX, RELAY_COLUMNS)),  # pings for others
        ("genuine", "i8", (MEMBERS_MAX, ROOTS_KEPT)),  # roots known to be signed
        ("pending", "i8", (PENDING_MAX, PENDING_COLUMNS)),  # what one will be told next
        ("heap", "i8", (HEAP_MAX, 3)),  # events: tick, order, what
        ("arena", "i8", (1 << ARENA_BITS,)),  # words of messages
        ("pool", "i8", (POOL_MAX, 7)),  # statements
        ("who", "i8", (MEMBERS_MAX, 4)),
        ("octets", "u1", (MEMBERS_MAX, 20)),  # peer ids
        ("keys", "u4", (MEMBERS_MAX, 8)),  # keys of the machines' streams
        # digests of 32 buckets, 4 words each, and the root's 8; and which are to be made anew
        ("digests", "u4", (MEMBERS_MAX, BUCKETS * 4 + 8)),
        ("dirty", "i1", (MEMBERS_MAX, BUCKETS + 1)),
        ("scratch", "u4", (72,)),  # words under the hash
        ("ranks", "i8", (5, MEMBERS_MAX + 16)),  # lists under way; rank of each number
        ("victims", "i8", (LIES_MAX,)),  # ranks, lie by lie
        ("notes", "i8", (NOTES_MAX, 4)),  # verdicts: moment, observer, kind, subject
    ]
)


class Tables:
    """A cell for Python: `record` for the compiler, and each table as an array over it."""

    def __init__(self) -> None:
        self._all = np.zeros(1, TABLES)
        # Interpreted code finds the tables here, compiled code in the record.
        self.record: Any = self._all[0] if IS_COMPILED else self

    def __getattr__(self, name: str) -> Array:
        return self._all[name][0]
