"""Streams over mutual TLS, with tunnels and proxies."""
