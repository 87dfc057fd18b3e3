"""Orders the keyed writes and the claims of coordinated namespaces."""
