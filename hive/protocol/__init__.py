"""The sans-I/O state machines of a peer. Start at `component`, `assembly` and `peer`."""
