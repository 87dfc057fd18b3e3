"""Has `fork_server.py` run one command in place of this process.

It runs for every command, so it imports the C modules: `socket` and `signal` import `enum`, which
takes longer than many commands.

Usage: fork_client.py SOCKET ARGUMENT...
"""

import _signal
import _socket
import marshal
import os
import sys

FORWARDED = (_signal.SIGINT, _signal.SIGTERM, _signal.SIGHUP)


def is_open(descriptor):
    try:
        os.fstat(descriptor)
    except OSError:
        return False
    return True


def call(path, *arguments):
    descriptors = list(filter(is_open, map(int, os.listdir("/proc/self/fd"))))
    request = arguments, dict(os.environ), os.getcwd(), os.umask(0o077), descriptors
    packed = b"".join(descriptor.to_bytes(4, sys.byteorder) for descriptor in descriptors)
    server = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
    server.connect(path)
    server.sendmsg([marshal.dumps(request)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, packed)])
    for descriptor in descriptors:
        if descriptor > 2:  # or a pipe would stay open after the command has closed it
            os.close(descriptor)
    pid = int(server.recv(16))
    for number in FORWARDED:
        _signal.signal(number, lambda number, _: os.kill(pid, number))
    code = int(server.recv(16))
    os._exit(code if code >= 0 else 128 - code)


if __name__ == "__main__":
    call(*sys.argv[1:])
