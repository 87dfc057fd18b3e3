"""Kademlia discovery, built on the `kademlia` package's data structures. Start at `kademlia`."""
