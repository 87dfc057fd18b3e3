"""The event loop that drives a peer, and its background workers."""
