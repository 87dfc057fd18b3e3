"""Connects a peer to datagram and stream transports."""
