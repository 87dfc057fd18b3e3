"""Starts a federation on this machine, with the commands of docs/start/two-organisations.md.

The examples with several organisations import it.
"""

import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from hive import Client, connect, initialise

HIVE = (sys.executable, "-P", "-m", "hive.cli")
ANY_PORT = "127.0.0.1:0"


def wait_for[T](what: str, attempt: Callable[[], T]) -> T:
    """Returns the first true result of `attempt`. News takes a moment to reach another node."""
    give_up_at = time.perf_counter() + 120
    while not (result := attempt()):
        if time.perf_counter() > give_up_at:
            raise TimeoutError(f"gave up waiting for {what}")
        time.sleep(0.2)
    return result


class Node:
    """An organisation's running node, and its operator's client."""

    def __init__(self, home: Path, cleanup: ExitStack) -> None:
        self.home, self.org = home, home.name
        with home.with_suffix(".log").open("w") as log:
            up = [*HIVE, "up", "--home", str(home)]
            self.process = subprocess.Popen(up, stdout=subprocess.PIPE, stderr=log, text=True)
        cleanup.enter_context(self.process)
        cleanup.callback(self.process.terminate)
        assert self.process.stdout is not None
        print(self.process.stdout.readline().strip())  # printed once the node listens
        self.client = cleanup.enter_context(connect(home, opens_store=False))
        wait_for("the issuers", lambda: self.client.status()["freshness"]["is_fresh"])

    def run(self, command: str) -> None:
        """Runs a `hive` command in this node's home."""
        subprocess.run([*HIVE, *command.split(), "--home", str(self.home)], check=True)


def admit(founder: Client, home: Path) -> None:
    """The founder invites the organisation that `home` is named after, and approves its request."""
    invite = founder.call("org_invite", name=home.name)["invite"]
    join = [*HIVE, "join", invite, "--home", str(home), "--listen", ANY_PORT]
    with subprocess.Popen(join, stdout=subprocess.PIPE, text=True) as joining:
        try:
            assert joining.stdout is not None
            # Real operators compare the fingerprint over another channel than the invite's.
            fingerprint = joining.stdout.readline().strip()
            founder.call("org_approve", name=home.name, fingerprint=fingerprint)
            if joining.wait(120):
                raise RuntimeError(f"{home.name} could not join")
        finally:
            joining.kill()


@contextmanager
def federation(founder: str, *others: str) -> Iterator[list[Node]]:
    """Yields one node for each organisation. Afterwards it stops them and deletes their homes."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as cleanup:
        home = Path(folder, founder)
        initialise(home, org_name=founder, name=f"{founder}-1", listen=ANY_PORT)
        nodes = [Node(home, cleanup)]
        for org in others:
            admit(nodes[0].client, Path(folder, org))
            nodes.append(Node(Path(folder, org), cleanup))
        yield nodes
