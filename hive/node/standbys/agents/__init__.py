"""Makes an agent the same agent on each standby: its record, its key and its tokens."""
