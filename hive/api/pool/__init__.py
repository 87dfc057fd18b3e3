"""Routes the calls of a pool's node. `hive.node.pool` has the overview."""
