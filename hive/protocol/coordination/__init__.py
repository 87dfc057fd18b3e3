"""Orders the keyed writes and the claims of coordinated namespaces; see docs/agents/coordination.md."""
