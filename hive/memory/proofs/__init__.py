"""Evidence that can be verified offline: bundles, forks, lineage and receipts."""
