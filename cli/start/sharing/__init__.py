"""The steps of `hive mcp share`: inviting, accepting and stopping."""
