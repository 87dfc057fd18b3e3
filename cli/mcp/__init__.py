"""What `hive mcp` needs besides the server: a running node, and settings for MCP hosts."""
