"""Encrypted datagrams: the packet formats, the handshake and the UDP sockets."""
