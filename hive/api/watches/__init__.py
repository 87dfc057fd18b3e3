"""The change feed, and how its readers wait for changes."""
