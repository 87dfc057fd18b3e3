"""A `hive` command that forks from a process which has already imported hive.

Imports are most of a command's CPU time, and the tests run hundreds of commands. Each is still a
process of its own, with the caller's arguments, environment, folder, descriptors and signals.

Usage: fork_server.py FD PYTHON LEDGER
"""

import atexit
import fcntl
import gc
import marshal
import os
import runpy
import select
import signal
import socket
import sys
import threading
from pathlib import Path

MESSAGE_BYTES_MAX = 1 << 20
DESCRIPTOR_COUNT_MAX = 253
"""How many Linux passes in one message."""


def serve(descriptor, python, ledger):
    """Serves until stdin closes. Commands get `python` as their `sys.executable`."""
    gc.disable()
    runpy.run_path(str(Path(__file__).with_name("preloading.py")))["preload_commands"]()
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
    message, received, _, _ = socket.recv_fds(caller, MESSAGE_BYTES_MAX, DESCRIPTOR_COUNT_MAX)
    alive, held_by_child = os.pipe()
    if (pid := os.fork()) == 0:
        caller.close()
        os.close(alive)
        *request, numbers = marshal.loads(message)
        move_above(held_by_child, numbers)
        renumber(received, numbers)
        become_command(*request)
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


def move_above(descriptor, numbers):
    moved = fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, max(numbers) + 1)
    os.close(descriptor)
    return moved


def renumber(received, numbers):
    """Gives the received descriptors the numbers that they have in the caller."""
    moved = [move_above(descriptor, numbers) for descriptor in received]
    for descriptor, number in zip(moved, numbers, strict=True):
        os.dup2(descriptor, number)
        os.close(descriptor)


def become_command(arguments, environment, folder, umask):
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(folder)
    os.umask(umask)
    sys.argv = ["hive", *arguments]
    try:
        sys.exit(sys.modules["hive.cli.main"].main(prog_name="hive"))
    except SystemExit as ended:
        if isinstance(ended.code, int | None):
            exit_without_freeing(ended.code or 0)
        raise


def exit_without_freeing(code):
    """Exits as Python does, except that freeing the modules would copy most of the shared pages."""
    threading._shutdown()  # as in a child of `multiprocessing`
    atexit._run_exitfuncs()
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except OSError, ValueError:  # a broken or closed stream is left to the ordinary exit
        return
    os._exit(code)


if __name__ == "__main__":
    serve(*sys.argv[1:])
