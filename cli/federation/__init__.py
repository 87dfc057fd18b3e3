"""Commands for organisations, governance and policies."""
