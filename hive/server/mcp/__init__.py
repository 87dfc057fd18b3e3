"""The MCP server: the agent operations as tools, over stdio and streamable HTTP."""
