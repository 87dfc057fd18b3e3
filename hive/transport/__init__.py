"""Authenticated, encrypted transports behind the interfaces in `ports`.

`datagram` is the sans-I/O state machine for encrypted datagrams, which `udp` sends over sockets.
`streams` provides mutual TLS 1.3 over TCP. `loopback` provides both within one process. `tunnels`
carries datagrams over TCP, and `proxy` dials through an HTTP proxy.
"""
