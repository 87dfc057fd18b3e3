"""Commands for agents, tokens and keys."""
