"""The governance log: Raft orders entries, and certificates of voter signatures give them effect.

quorum, raft            elections and replication among the voters
entries, messages       what is signed, stored and sent
charter, certificates   offline verification, from the root keys to each entry
storage, ledger         the certified log on disk, and the state built from it
voter, requests, sync   a node as voter, as client and as replica
log                     the three roles composed into one sans-I/O machine
application             the interface of state machines on top of the log
members, reconfiguration        built in: the list of nodes, and voter changes
roster                  that list with local records and revocations: who belongs, and who has left
former_nodes            the stored notes that keep removed nodes in the roster's history
upgrades                built in: the oldest protocol that may take part
anchors, anchoring, finality    built in: which part of the past is final
schedule, unanchored    when a node anchors, and which logs
roots/                  anchors as one Merkle root per node and interval, after the upgrade
history/                pruning, snapshots in chunks, and the checkpoint in an invite
service                 the adapter between the log and the peer
"""
