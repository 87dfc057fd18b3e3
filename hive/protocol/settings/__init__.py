"""The limits and intervals of the network machines. `PeerConfig` holds them without their code."""
