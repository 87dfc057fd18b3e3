"""Which part of the past is final.

anchors, anchoring      hashes of author logs in the governance log, and the frontier
roots/                  anchors as one Merkle root per node and interval, after the upgrade
unanchored              the logs that may lack an anchor
finality, stored_names  what an as-of answer includes, and whether this node has it all
"""
