"""The messages of a pool, and the choice of its primary. `hive.node.pool` has the overview."""
