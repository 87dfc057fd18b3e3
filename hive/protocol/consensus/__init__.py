"""Raft orders the entries of the governance log, and certificates of voter signatures confirm them.

`hive.protocol.certified_log` stores and applies the entries.

raft                    elections and replication among the voters
messages                what is sent
voter, requests, sync   a node as voter, as client and as replica
relaying                a team's server passes votes on to the voters
log                     the three roles composed into one sans-I/O machine
final_past/             anchoring, and which part of the past is final
schedule                when a node anchors
history/                pruning, snapshots in chunks, and the checkpoint in an invite
service                 the adapter between the log and the peer
"""
