"""The governance log: Raft orders entries, and certificates of voter signatures give them effect.

quorum, raft            elections and replication among the voters
entries, messages       what is signed, stored and sent
charter, certificates   offline verification, from the root keys to each entry
storage, ledger         the certified log on disk, and the state built from it
voter, requests, sync   a node as voter, as client and as replica
relaying                a team's server passes votes on to the voters
log                     the three roles composed into one sans-I/O machine
application             the interface of state machines on top of the log
reconfiguration         built in: voter changes
upgrades                built in: the oldest protocol that may take part
members                 built in: the list of nodes, for `hive.protocol.roster`
final_past/             built in: anchors, and which part of the past is final
schedule                when a node anchors
history/                pruning, snapshots in chunks, and the checkpoint in an invite
service                 the adapter between the log and the peer
"""
