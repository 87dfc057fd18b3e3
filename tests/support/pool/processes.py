"""A pool of real processes behind the real HAProxy, with the deployment guide's configuration."""

import http.client
import itertools
import json
import os
import shlex
import signal
import subprocess
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from hive.node import clocks
from hive.testbed.loopback import free_addresses
from tests.support.forking import forking_hive
from tests.support.node.node_world import eventually

CONFIGURATION = Path(__file__).parents[3] / "examples/deploy/haproxy.cfg"
NAMES = ("n1", "n2", "n3")
BALANCER = "balancer"
RIGHTS = "home/app=remember,recall,supersede,forget_own"
PATIENCE_S = 240


class RealPool:
    def __init__(self, folder, build=None):
        """`build` is a folder with another release of hive."""
        self.builds = dict.fromkeys(NAMES, build)
        self.environment = {"HIVE_HTTP_POOL": "web"}
        self.folder = folder
        self.http = dict(zip((BALANCER, *NAMES), free_addresses(4), strict=True))
        self.url = f"http://{self.http[BALANCER]}"
        self.processes = {}
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._turns = itertools.cycle(NAMES)

    def _program(self, name):
        return forking_hive(self.builds[name]) if self.builds[name] else forking_hive()

    def hive(self, name, line):
        command = [self._program(name), *shlex.split(line), "--home", self.folder / name]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    def start(self):
        for name, listen in zip(NAMES, free_addresses(3), strict=True):
            if name == "n1":
                self.hive(name, f"init --org home --name n1 --listen {listen}")
            else:
                invite = self.hive("n1", f"invite {name} --standby")
                self.hive(name, f"join {invite} --listen {listen}")
            self.up(name)
        self._accept_workloads()
        self._start_balancer()

    def _accept_workloads(self):
        public = jwt.algorithms.ECAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        keys = self.folder / "bundle.json"
        keys.write_text(json.dumps({"keys": [public | {"use": "jwt-svid"}]}))
        rule = "--issuer spiffe://example.org --audience hive --subject 'spiffe://example.org/*'"
        self.hive("n1", f"workload add pods --keys {keys} {rule} --allow {RIGHTS}")

    def _start_balancer(self):
        text = CONFIGURATION.read_text()
        for port, address in enumerate(self.http.values(), 7480):
            text = text.replace(f"127.0.0.1:{port}\n", f"{address}\n")
        assert all(address in text for address in self.http.values())
        (self.folder / "haproxy.cfg").write_text(text)
        self._spawn(BALANCER, "haproxy", "-db", "-f", self.folder / "haproxy.cfg")

    def up(self, name):
        home = self.folder / name
        self._spawn(name, self._program(name), "up", "--home", home, "--http", self.http[name])

    def _spawn(self, name, *command):
        environment = os.environ | self.environment
        with (self.folder / f"{name}.log").open("a") as log:
            process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        self.processes[name] = process
        self.await_ready(name)

    def await_ready(self, name):
        eventually(lambda: self.is_ready(name), f"{name} is ready", PATIENCE_S)

    def send_signal(self, name, number):
        os.kill(int((self.folder / name / "node.pid").read_text()), number)

    def end(self, name, number=signal.SIGTERM):
        self.send_signal(name, number)
        return self.processes.pop(name).wait(PATIENCE_S)

    @contextmanager
    def full_disk(self, name):
        """Needs `small_volumes`."""
        filler = self.folder / name / "filler"
        assert filler.parent.is_mount()
        with filler.open("wb", buffering=0) as file, suppress(OSError):
            while True:
                file.write(bytes(1 << 20))
        try:
            yield
        finally:
            filler.unlink()

    def primary(self):
        return json.loads(self.hive("n1", "status --json"))["pool"]["primary"]

    def workload(self, name):
        expiry_s = clocks.read().wall_us // 10**6 + 7_200
        claims = {"sub": f"spiffe://example.org/{name}", "aud": ["hive"], "exp": expiry_s}
        key = jwt.PyJWK(jwt.algorithms.ECAlgorithm.to_jwk(self._key, as_dict=True))
        return jwt.encode(claims, key, "ES256")

    def is_ready(self, name):
        try:
            return self.request(name, "GET", "/readyz")[0] == 200
        except OSError:
            return False

    def call(self, token, operation, at=None, headers=(), **arguments):
        """The status and the body of one call, at the next node unless `at` names one."""
        sent = {"Authorization": f"Bearer {token}", "Prefer": "wait=60", **dict(headers)}
        at = at or next(self._turns)
        return self.request(at, "POST", f"/v1/{operation}", json.dumps(arguments), sent)

    def request(self, name, *request):
        with closing(http.client.HTTPConnection(self.http[name], timeout=PATIENCE_S)) as connection:
            connection.request(*request)
            response = connection.getresponse()
            body = response.read()
        return response.status, json.loads(body) if body.startswith(b"{") else {"raw": body}


@contextmanager
def small_volumes(folder):
    """Gives each node's home a tmpfs of its own. Needs root."""
    with ExitStack() as stack:
        for home in (folder / name for name in NAMES):
            home.mkdir()
            options = "size=300m,mode=700"
            subprocess.run(["mount", "-t", "tmpfs", "-o", options, "volume", home], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", home], check=True)
        yield


@contextmanager
def real_pool(folder, build=None):
    pool = RealPool(folder, build)
    try:
        pool.start()
        yield pool
    finally:
        for process in pool.processes.values():
            process.terminate()
        for process in pool.processes.values():
            process.wait(PATIENCE_S)
