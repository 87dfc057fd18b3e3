"""Enrols and renews organisations, and changes the root's holders, over the network."""
