"""A part of the home links to a volume that is not mounted."""

import shutil

import pytest

from hive.node.home import initialise
from tests.support.cli.shell import Laptop


@pytest.mark.parametrize("name", ["keys", "recall", "graph"])
def test_the_error_names_the_link(tmp_path, name):
    initialise(home := tmp_path / "node")
    Laptop(home).ask("remember", "The pump leaks")
    shutil.rmtree(home / name, ignore_errors=True)
    (home / name).symlink_to(tmp_path / "unmounted")
    assert "unmounted, which does not exist" in Laptop(home).type("recall", "pump").stderr


def test_init_advises_to_mount_the_volume(tmp_path):
    (home := tmp_path / "node").symlink_to(tmp_path / "unmounted")
    assert "mount the volume" in Laptop(home).type("init").stderr
