"""Retires a node: moves its vote, drains it, hands over its state and keys, and revokes it last.

No progress is stored. Each attempt derives its plan from the governance log, the roster and the
nodes' answers, and every step can be repeated. The vote comes first because other organisations may
take days to approve it, and the node serves until then.
"""
