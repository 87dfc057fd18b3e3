"""The Python clients: the same operations by control socket, HTTP or an embedded node."""
