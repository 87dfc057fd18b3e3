"""Anchor roots: one command per node and interval, however many logs it anchors.

A node anchors a log by reporting its head to the governance log. It groups the heads under one
owned prefix into a Merkle tree, called a *branch*. The governance log holds only the branch's root,
and the holders of that prefix fetch the heads from each other.

A *report* adds new branches, and drops older ones whose heads it repeats or supersedes, as in a
log-structured merge tree. A branch is *live* until it is dropped. The live branches cover all that
is anchored, so a node that starts from a checkpoint needs no earlier entry.

`certified_log.anchors` has the table of live branches, and the heads of each branch.

application feeds the index with the commands
index       when each head was anchored, by author log
reports     this node's next report
replay      on an archive, fills the index for times before the node joined

One root over all of a node's logs would have to be recomputed and fetched in every round.
"""
