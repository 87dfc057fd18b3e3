"""The step `hand-over`, which replaces a node with `hive retire`."""
