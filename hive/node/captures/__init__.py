"""What a node keeps about the conversations that it captures from MCP hosts."""
