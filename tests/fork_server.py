"""A `hive` command that forks from a process which has already imported hive.

Imports are most of a command's CPU time, and the tests run hundreds of commands. Each is still a
process of its own, with the caller's arguments, environment, folder, descriptors and signals.

Usage: fork_server.py serve FD PYTHON LEDGER | fork_server.py call SOCKET ARGUMENT...
"""

import gc
import marshal
import os
import select
import signal
import socket
import sys

FORWARDED = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
MESSAGE_BYTES_MAX = 1 << 20
DESCRIPTORS = range(250)
"""Those that a command can inherit. Late in a long test run, a new pipe has a high number."""
LOADED_ON_DEMAND = (
    "cryptography.x509",
    "hive.cli.memory.recall",
    "hive.cli.memory.remember",
    "hive.client.client",
    "hive.search.index",
    "hive.search.page",
    "hive.search.ranking.page",
    "hnswlib",
    "lmdb",
    "pydantic_core",
    "simsimd",
    "tantivy",
)
"""Each version of hive has only some of these."""


def is_open(descriptor):
    try:
        os.fstat(descriptor)
    except OSError:
        return False
    return True


def call(path, *arguments):
    descriptors = [each for each in DESCRIPTORS if is_open(each)]
    request = arguments, dict(os.environ), os.getcwd(), os.umask(0o077), descriptors
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
        server.connect(path)
        socket.send_fds(server, [marshal.dumps(request)], descriptors)
        for each in descriptors:
            if each > 2:  # or a pipe would stay open after the command has closed it
                os.close(each)
        pid = int(server.recv(16))
        for number in FORWARDED:
            signal.signal(number, lambda number, _: os.kill(pid, number))
        code = int(server.recv(16))
    sys.exit(code if code >= 0 else 128 - code)


def warm_up():
    """Does once what hive does on first use, and every command would otherwise repeat."""
    from contextlib import suppress
    from importlib import import_module

    # Released paths, because this also serves the releases.
    for name in ("cli.main", "cli.session", "client.embedded", "node.control"):
        import_module(f"hive.{name}")
    if "hive.api" in sys.modules:  # release 0.1 has none
        import_module("hive.api.registry").operations()
    if "hive.lazy_dataclass" not in sys.modules:  # the releases load everything at once
        return
    for name in LOADED_ON_DEMAND:
        with suppress(ModuleNotFoundError):
            import_module(name)
    for name, module in list(sys.modules.items()):
        for each in list(vars(module).values()) if name.startswith("hive.") else ():
            if isinstance(each, type):
                getattr(each, "__dataclass_fields__", each.__init__)


def serve(descriptor, python, ledger):
    """Serves until stdin closes. Commands get `python` as their `sys.executable`."""
    gc.disable()
    warm_up()
    gc.freeze()
    gc.enable()
    sys.executable = python
    print("ready", flush=True)
    listener = socket.socket(fileno=int(descriptor))
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while 0 not in select.select([0, listener], [], [])[0]:
        caller, _ = listener.accept()
        if os.fork() == 0:
            listener.close()
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            run(caller, ledger)
        caller.close()


def run(caller, ledger):
    """Runs one command in a child, reports its exit code, and kills it if the caller dies."""
    message, received, _, _ = socket.recv_fds(caller, MESSAGE_BYTES_MAX, len(DESCRIPTORS))
    alive, held_by_child = os.pipe()
    if (pid := os.fork()) == 0:
        caller.close()
        os.close(alive)
        os.dup2(held_by_child, 2 * len(DESCRIPTORS), inheritable=False)
        os.close(held_by_child)
        become_command(received, *marshal.loads(message))
    for each in (*received, held_by_child):
        os.close(each)
    caller.send(b"%d" % pid)
    if alive not in select.select([caller, alive], [], [])[0]:
        os.kill(pid, signal.SIGKILL)
        os._exit(1)
    _, status, usage = os.wait4(pid, 0)
    with open(ledger, "a") as file:
        print(usage.ru_utime + usage.ru_stime, file=file)
    caller.send(b"%d" % os.waitstatus_to_exitcode(status))
    os._exit(0)


def become_command(received, arguments, environment, folder, umask, descriptors):
    for number, each in zip(descriptors, received, strict=True):
        os.dup2(each, len(DESCRIPTORS) + number)
        os.close(each)
    for number in descriptors:
        os.dup2(len(DESCRIPTORS) + number, number)
        os.close(len(DESCRIPTORS) + number)
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(folder)
    os.umask(umask)
    sys.argv = ["hive", *arguments]
    sys.exit(sys.modules["hive.cli.main"].main(prog_name="hive"))


if __name__ == "__main__":
    {"serve": serve, "call": call}[sys.argv[1]](*sys.argv[2:])
