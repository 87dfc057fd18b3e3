"""Real key stores in temporary folders: swtpm behind tpm2-pkcs11, and a Vault dev server."""

import os
import select
import shutil
import socket
import socketserver
import subprocess
import threading
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

import httpx2
import pytest

from simulations.benchmarks.fixtures.softhsm import PIN
from tests.support.node.node_world import eventually, free_port


def require(config, *programs):
    if missing := [name for name in programs if not shutil.which(name)]:
        unavailable(config, f"{', '.join(missing)} not installed; see `.ci/run tools`")


def unavailable(config, reason):
    (pytest.fail if config.getoption("--require-tools") else pytest.skip)(reason)


def secret_file(path, secret=PIN):
    path.touch(0o600)
    path.write_text(secret + "\n")
    return path


def start(stack, folder, *command, **options):
    with (folder / "log").open("ab") as log:
        process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, **options))
    stack.callback(process.kill)
    return process


def succeeds(line):
    """Runs a system tool. Some are scripts of the system's Python, which may lack mimalloc."""
    command = ["env", "-u", "PYTHONMALLOC", *line.split()]
    return subprocess.run(command, capture_output=True, timeout=120).returncode == 0


@contextmanager
def tpm(folder):
    """Yields the URI of a token in a software TPM, which has a private D-Bus."""
    port = free_port()
    while (control := free_port()) != port + 1:
        port = control
    bus, tcti = f"unix:path={folder}/bus", "tabrmd:bus_type=session"
    with ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setenv("DBUS_SESSION_BUS_ADDRESS", bus)
        patch.setenv("TPM2TOOLS_TCTI", tcti)
        patch.setenv("TPM2_PKCS11_TCTI", tcti)
        patch.setenv("TPM2_PKCS11_STORE", str(folder))
        patch.setenv("TPM2_PKCS11_BACKEND", "esysdb")
        patch.setenv("TSS2_FAPICONF", str(folder / "none"))  # or it looks for the machine's TPM
        (folder / "bus.conf").write_text(
            f'<busconfig><listen>{bus}</listen><policy context="default"><allow own="*"/>'
            '<allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>'
        )
        start(stack, folder, "dbus-daemon", f"--config-file={folder}/bus.conf")
        line = (
            f"swtpm socket --tpm2 --tpmstate dir={folder} --flags not-need-init,startup-clear "
            f"--server type=tcp,port={port},bindaddr=127.0.0.1 --pid file={folder}/pid "
            f"--ctrl type=tcp,port={control},bindaddr=127.0.0.1"
        )
        start(stack, folder, *line.split())
        eventually(lambda: (folder / "bus").exists() and (folder / "pid").exists(), "swtpm")
        line = f"tpm2-abrmd --session --allow-root --tcti=swtpm:host=127.0.0.1,port={port}"
        start(stack, folder, *line.split())
        eventually(lambda: succeeds("tpm2_getrandom 1"), "the resource manager")
        assert succeeds(f"tpm2_ptool init --path {folder}")
        token = f"--pid 1 --label tpm --userpin {PIN} --sopin {PIN} --path {folder}"
        assert succeeds(f"tpm2_ptool addtoken {token}")
        yield f"pkcs11:token=tpm?module-name=tpm2_pkcs11&pin-source={secret_file(folder / 'pin')}"


@contextmanager
def relay(target, tls=None):
    """Yields a loopback port that leads to a Unix socket."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with (
                suppress(OSError),
                tls.wrap_socket(self.request, server_side=True) if tls else self.request as near,
                socket.socket(socket.AF_UNIX) as far,
            ):
                far.connect(str(target))
                while data := (ready := select.select([near, far], [], [])[0][0]).recv(65_536):
                    (far if ready is near else near).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@dataclass
class Vault:
    uri: str
    admin: httpx2.Client
    process: subprocess.Popen
    socket: str


ISOLATED = "unshare --net" + (" --map-root-user" if os.geteuid() else "")
POLICY = """
path "transit/keys/+" { capabilities = ["read", "update"] }
path "transit/sign/hive-*" { capabilities = ["update"] }
"""


@contextmanager
def vault(folder):
    """A dev server in a network namespace of its own, so that it can reach only loopback."""
    path = folder / "socket"
    (folder / "vault.hcl").write_text(f'listener "unix" {{ address = "{path}" }}')
    script = (
        "ip link set lo up && exec vault server -dev -dev-no-store-token "
        f"-dev-root-token-id=dummy -config={folder}/vault.hcl"
    )
    environment = {
        "PATH": os.environ["PATH"] + ":/usr/sbin",
        "HOME": str(folder),
        "DBUS_SESSION_BUS_ADDRESS": f"unix:path={folder}/none",
    }
    with ExitStack() as stack:
        process = start(stack, folder, *ISOLATED.split(), "sh", "-c", script, env=environment)
        log = folder / "log"
        eventually(lambda: "Root Token" in log.read_text() or process.poll(), "Vault", 120)
        assert process.poll() is None, log.read_text()
        host = f"127.0.0.1:{stack.enter_context(relay(path))}"
        options = {"headers": {"X-Vault-Token": "dummy"}, "trust_env": False, "timeout": 60}
        admin = stack.enter_context(httpx2.Client(base_url=f"http://{host}/v1/", **options))
        admin.post("sys/mounts/transit", json={"type": "transit"}).raise_for_status()
        admin.put("sys/policies/acl/hive", json={"policy": POLICY}).raise_for_status()
        made = admin.post("auth/token/create", json={"policies": ["hive"]}).json()
        token = secret_file(folder / "token", made["auth"]["client_token"])
        yield Vault(f"vault+http://{host}/transit?token-source={token}", admin, process, path)
