"""Builds the Containerfile and runs a node from the image, without a registry or an engine.

The base image is a stand-in: Debian 12 from `debootstrap`, with conda-forge's Python.
"""

import json
import os
import re
import shutil
import ssl
import subprocess
from functools import partial
from pathlib import Path

import pytest

from tests.support.custody.key_stores import require
from tests.support.deploy.deploy_world import DEPLOY, PATIENCE_S, ROOT
from tests.support.node.node_world import eventually

CONTAINERFILE = DEPLOY / "Containerfile"
(BASE_IMAGE,) = set(re.findall(r"^FROM (\S+)", CONTAINERFILE.read_text(), re.MULTILINE))
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"


def run(*command):
    return subprocess.check_output(command, text=True, stdin=subprocess.DEVNULL).strip()


def make_base_image(buildah):
    container = buildah("from", "scratch")
    root = buildah("mount", container)
    packages = "--include=ca-certificates"
    run("debootstrap", "--variant=minbase", packages, "bookworm", root)
    Path(root).chmod(0o755)
    run("chroot", root, "apt-get", "clean")
    python = "python=" + BASE_IMAGE.partition(":")[2].partition("-")[0]
    place = ("--prefix", f"{root}/opt/python", "--relocate-prefix", "/opt/python", "--always-copy")
    run("micromamba", "create", "--yes", "--quiet", *place, "--channel", "conda-forge", python)
    # pip trusts the same authorities as on this machine, which may be behind a proxy.
    shutil.copy(ssl.get_default_verify_paths().cafile or CERTIFICATES, root + CERTIFICATES)
    Path(root, "etc/pip.conf").write_text(f"[global]\ncert = {CERTIFICATES}\n")
    buildah("config", "--env", "PATH=/opt/python/bin:/usr/sbin:/usr/bin:/sbin:/bin", container)
    buildah("commit", "--rm", container, BASE_IMAGE)


@pytest.fixture
def buildah_command(tmp_path, pytestconfig):
    require(pytestconfig, "buildah")
    require(pytestconfig, "debootstrap")
    require(pytestconfig, "micromamba")
    if os.geteuid():
        pytest.skip("debootstrap needs root")
    storage = tmp_path / "storage"
    storage.mkdir()
    yield ["buildah", "--storage-driver=vfs", f"--root={storage}", f"--runroot={tmp_path}/run"]
    shutil.rmtree(storage)


@pytest.mark.slow
@pytest.mark.release
def test_the_image_builds_with_an_extra_and_runs_a_node(buildah_command, tmp_path):
    buildah = partial(run, *buildah_command)
    make_base_image(buildah)
    options = ["--isolation=chroot", "--pull-never", "--format=docker", "--tag=hive"]
    buildah("build", *options, "--build-arg=EXTRAS=postgres", "--file", CONTAINERFILE, ROOT)
    image = json.loads(buildah("inspect", "--type=image", "hive"))["Docker"]["config"]
    secrets = tmp_path / "secrets"
    secrets.mkdir()
    (secrets / "hive.passphrase").write_text("open sesame")
    container = buildah("from", "--pull-never", "hive")
    mount = f"--volume={secrets}:/run/secrets:ro"
    inside = [*buildah_command, "run", "--isolation=chroot", mount, container, "--"]
    hive = [*inside, *image["Entrypoint"]]

    def is_healthy():
        check = [*inside, *image["Healthcheck"]["Test"][1:]]
        return subprocess.run(check, capture_output=True).returncode == 0

    assert run(*inside, "python", "-c", "import os, psycopg; print(os.getuid())") == "7440"
    assert "file-sealed" in run(*hive, "init", "--json", "--listen", "127.0.0.1:0")
    assert not is_healthy()
    with subprocess.Popen([*hive, *image["Cmd"]], stdin=subprocess.DEVNULL) as node:
        try:
            eventually(is_healthy, "the health check passes", PATIENCE_S)
            run(*hive, "remember", "Pump seven leaks")
            assert "Pump seven leaks" in run(*hive, "recall", "pump")
            run(*hive, "down")
            assert node.wait(PATIENCE_S) == 0
        finally:
            node.terminate()
    assert not is_healthy()

    notes = "mkdir notes && cd notes && echo Public > a.md && echo Secret > b.md"
    run(*inside, "sh", "-c", f"{notes} && echo b.md > .gitignore")
    assert json.loads(run(*hive, "import", "notes", "--json"))["imported"] == 1

    (store := tmp_path / "store").mkdir()
    os.chown(store, 7440, 7440)
    run(*inside[:-2], f"--volume={store}:/mnt", *inside[-2:], "cp", "-a", "node/store/.", "/mnt")
    inside.insert(-2, f"--volume={store}:/var/lib/hive/node/store")
    hive = [*inside, *image["Entrypoint"]]
    run(*hive, "forget", run(*hive, "remember", "zebra-4471"), "--yes")
    run(*hive, "compact")
    assert b"zebra-4471" not in (store / "data.mdb").read_bytes()
    run(*hive, "backup", "monday")
    run(*hive, "restore", "monday")
    assert (store / "store.before-1/data.mdb").exists()
    assert "Pump seven leaks" in run(*hive, "list")
