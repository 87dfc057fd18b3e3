"""Builds the services that only talk to other nodes; see `hive.node.assembly.parts`."""
