"""Released names of the peer and its components."""
