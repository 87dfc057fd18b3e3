"""Anti-entropy: compares two replicas and fetches what push missed. Start at `reconciler`."""
