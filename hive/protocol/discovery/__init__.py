"""Kademlia discovery, on the data structures of the `kademlia` package. Start at `kademlia`."""
