"""Heals the logs of a node whose store was reverted to an earlier state (P5, P8).

Such a node has lost the ends of its own logs. `catch_up` delays a write while a peer is known to
hold more of the log. If the node writes all the same, the log forks, and every holder cuts both
branches off and keeps them. Then:

1. `branches`: the writer fetches the branch that it forgot, and checks its own receipts on it.
2. `healing`: the writer signs a `Withdrawal` of the younger branch, which voids the fork proof.
3. `withdrawals`: every holder learns of the withdrawal.
4. `replay`: holders put the older branch back through ingress, with its ids. The writer re-issues
   the younger branch behind it.

Each step is derived from the store, so a crash or a second revert repeats it without duplicates.

`head_collection` solves a related problem: a node that is about to revoke an identity may lack the
ends of that identity's logs.

Formats: a `signed-withdrawal` (`hive/memory/proofs/withdrawal.py`) holds a fork
proof and a stamp, signed by the log's writer node. It excludes the deltas from the forked position
on that are stamped between the proof's younger delta and that stamp. Stores keep it in `meta` under
`withdrawal/N`. `withdrawal-ids` and `want-withdrawals` spread it; `want-branches` and `branches`
return cut-off deltas to their writer.

`branches` also carries the sealed deltas of the asker's organisation, and an empty
page that is sent unasked offers them. The metadata `dropped/LOG` is the last position not to fetch
again. `want-time` and `time-reading` confirm a clock jump, and `confirmed-time` stores the result.
"""
