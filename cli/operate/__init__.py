"""Commands that inspect, back up and repair a node."""
