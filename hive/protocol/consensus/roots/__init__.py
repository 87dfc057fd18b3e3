"""Anchor roots: one command per node and interval, however many logs it anchors.

A node's anchors are the union of its live *branches*. A branch is a Merkle tree over some heads
under one owned prefix. The log holds only its root; the holders of that prefix fetch the heads.
A report adds branches, and drops older ones whose heads it repeats or supersedes, as in a
log-structured merge tree. So the live branches are always enough to know what is anchored, and a
node that starts from a checkpoint needs no earlier entry.

table       the replicated state: which branches are live, and the frontier
application validates and applies the commands, and feeds the index
branches    the heads of each branch: stored, fetched and served
index       when each head was anchored, by author log
reports     this node's next report
replay      on an archive, fills the index for times before the node joined
"""
