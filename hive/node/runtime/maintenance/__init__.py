"""Background work that keeps data safe: scans, lag probes and the Postgres replica."""
