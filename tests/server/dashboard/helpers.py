"""Ports for the dashboard's tests."""

import select
import socket
import socketserver
import threading
from contextlib import contextmanager, suppress

from hive.testbed.loopback import free_addresses


def reserved_port():
    """Unlike a port that the system picks, no other test can take it while it is closed."""
    return int(free_addresses(1)[0].rpartition(":")[2])


@contextmanager
def forwarded_port(port):
    """Relays another loopback port to `port`, as `ssh -L` does, and yields its number."""

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", port)) as node, suppress(ConnectionError):
                other_end = {self.request: node, node: self.request}
                while True:
                    (source, *_), _, _ = select.select(list(other_end), [], [])
                    if not (data := source.recv(65_536)):
                        return
                    other_end[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
