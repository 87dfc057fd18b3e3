"""A running node: connects the protocol to disk, network, keys and clocks. Start at `node`."""
