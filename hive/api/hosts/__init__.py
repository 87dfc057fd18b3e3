"""Operations for installed MCP hosts: projects, sharing and capture."""
