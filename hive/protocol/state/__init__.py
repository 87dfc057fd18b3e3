"""State that ingress reads besides the store: pending writes, freshness and fork quarantine."""
