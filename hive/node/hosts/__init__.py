"""What a node keeps for installed MCP hosts: projects and captured conversations."""
