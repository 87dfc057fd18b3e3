"""What the process reports as it runs: its log, its counters and its state for systemd."""
