"""The sans-I/O state machines of a peer. Start at `peer`, which composes all the others."""
