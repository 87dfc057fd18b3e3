"""Which part of the past is final.

anchoring               proposes hashes of author logs, and moves the frontier
roots/                  anchors as one Merkle root per node and interval
unanchored              the logs that may lack an anchor
finality, stored_names  what an as-of answer includes, and whether this node has it all
"""
