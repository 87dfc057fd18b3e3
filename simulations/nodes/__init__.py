"""Whole nodes on a virtual clock and network, driven through the operations that clients call."""
