"""Makes the standbys with one `http_pool` behave like one node.

Raft elects a *primary*, which runs every write. Each node answers reads from its own store while it
has a *read lease* from the primary. Three rules make those reads current:

1. A write is acknowledged once a majority has stored it, and so has every node with a lease.
2. A lease starts only when its holder has every acknowledged write. It ends no later than the
   primary's own lease, and as soon as its holder learns of a newer term.
3. A new primary first fetches all that a majority has, and waits until the old leases have ended.

Deltas merge in any order, so they need no place in Raft's log. Gossip delivers them as usual. Each
node also follows every other one's store in order of arrival, as a Kafka follower does: a fetch
confirms the previous batch. Claims and idempotency keys travel the same way, in a small table.

    channel    messages and requests over the links     voting     runs the election
    source     answers fetches, and grants leases       fetcher    follows another node
    primary    takes over, acknowledges, hands over     service    readiness and stopping
    outsiders  finds the organisation's other pools, which could also order claims
    staging    gives a majority each write before the primary stores it
    spreading  confirms an operator's changes           key_groups stages many keys at once
    watchdog   sidelines a node whose disk fails        member_settings  tracks a rolling change
"""
