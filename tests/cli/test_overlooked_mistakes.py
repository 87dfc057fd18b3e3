"""A command points out a likely mistake that it cannot refuse."""

import shutil

from tests.support.cli.shell import Laptop


def test_a_get_by_key_corrects_a_misspelt_namespace(laptop):
    assert "the namespace commons?" in laptop.type("get", "--key", "k", "-n", "comons").stderr
    assert "Did you mean" not in laptop.type("get", "--key", "k", "-n", "commons").stderr


def test_init_warns_of_the_store_of_an_earlier_home(tmp_path):
    laptop = Laptop(tmp_path / "home")
    assert "already has a store" not in laptop.type("init").stderr
    shutil.rmtree(laptop.home / "keys")
    (laptop.home / "config.toml").unlink()
    assert "already has a store" in laptop.type("init").stderr
