"""Which part of the governance log a node keeps, and how it starts without the rest.

pruning     deletes old entries, except on voters and archives
transfer    snapshots in chunks
checkpoint  the checkpoint that an invite names
"""
