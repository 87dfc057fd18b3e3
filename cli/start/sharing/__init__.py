"""The steps of `hive mcp share`: inviting, accepting, stopping, and copying memories."""
