"""Runs the Containerfile's commands without a container engine, under a temporary root."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.deploy.deploy_world import DEPLOY, PATIENCE_S, ROOT, output, service

TEXT = (DEPLOY / "Containerfile").read_text().replace("\\\n", "")


def arguments(instruction):
    return re.findall(rf"^{instruction} (.*)", TEXT, re.MULTILINE)


def install(root):
    """Installs hive from the copied files alone. Its dependencies are this environment's."""
    for line in arguments("COPY(?! --from)"):
        *sources, target = line.split()
        Path(root + target).mkdir(parents=True)
        for source in (ROOT / name for name in sources):
            if source.is_dir():
                shutil.copytree(source, root + target, dirs_exist_ok=True)
            else:
                shutil.copy(source, root + target)
    (line,) = (each for each in arguments("RUN") if "pip install" in each)
    line = line.replace(" /", f" {root}/").replace("python", sys.executable, 1)
    output("sh", "-c", f"{line} --no-deps --no-compile")
    (packages,) = Path(root).glob("opt/hive/lib/*/site-packages")
    shared = [each for each in sys.path if each.endswith("site-packages")]
    (packages / "dependencies.pth").write_text("\n".join(shared))
    shutil.rmtree(f"{root}/src")


@pytest.mark.slow
@pytest.mark.release
def test_the_commands_install_initialise_run_and_check_a_node(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTHONPATH", raising=False)
    monkeypatch.chdir(tmp_path)
    (entry,), (default,), (health,) = (
        map(json.loads, arguments(name)) for name in ("ENTRYPOINT", "CMD", "HEALTHCHECK .*? CMD")
    )
    with tempfile.TemporaryDirectory() as root:  # short, so that the socket is in the home
        install(root)
        for line in arguments("ENV"):
            monkeypatch.setenv(*os.path.expandvars(line.replace("=/", f"={root}/")).split("=", 1))
        assert shutil.which(entry[0]).startswith(root)
        secrets = Path(os.environ["CREDENTIALS_DIRECTORY"])
        secrets.mkdir(parents=True)
        (secrets / "hive.passphrase").write_text("open sesame")
        assert "file-sealed" in output(*entry, "init", "--json", "--listen", "127.0.0.1:0")
        with service(entry + default, {}, tmp_path / "log") as (process, _):
            output(*health)
            process.terminate()
            assert process.wait(PATIENCE_S) == 0
        assert subprocess.run(health, capture_output=True).returncode == 1
