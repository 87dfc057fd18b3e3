"""The fleet level: many peers, in cells that start formed. Start at `world`."""
