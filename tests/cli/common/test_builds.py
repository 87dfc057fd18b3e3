import os

from cli.common import builds


def test_a_node_without_a_recorded_build_is_outdated(tmp_path):
    assert builds.outdated(tmp_path) is None
    (tmp_path / "config.toml").touch()
    (tmp_path / builds.PID_FILE).write_text(f"{os.getpid()}\n")
    assert builds.outdated(tmp_path) == (os.getpid(), 0, 0, False)
    builds.record(tmp_path, builds.installed())
    assert builds.outdated(tmp_path) is None
