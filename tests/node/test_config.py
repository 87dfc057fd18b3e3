"""Node settings: precedence of their sources, and errors for bad values."""

from __future__ import annotations

import dataclasses
import re
from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.node import config
from hive.node.config import NodeConfig
from hive.protocol.refusals import REASONS
from hive.store import errors


def test_hints_name_settings_that_exist() -> None:
    remedies = [f"{reason.cause} {reason.remedy}" for reason in REASONS.values()]
    hints = [text for name, text in vars(errors).items() if name.endswith("_HINT")]
    named = re.findall(r"\b(?:[a-z]+\.)?[a-z]+(?:_[a-z]+)+\b", " ".join([*remedies, *hints]))
    assert "map_mib_max" in named
    assert set(named) <= {field.name for field in dataclasses.fields(NodeConfig)}


def test_flags_win_over_the_environment_which_wins_over_the_file(tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    config.write(file, NodeConfig(name="a", udp_port=1, tls_port=2, map_mib_max=64))
    found = config.load(file, {"HIVE_UDP_PORT": "3", "HIVE_TLS_PORT": "4"}, {"tls_port": 5})
    assert (found.map_mib_max, found.udp_port, found.tls_port) == (64, 3, 5)


def test_written_settings_are_read_back_unchanged(tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    settings = NodeConfig(name='say "hi" \\', bootstrap=("127.0.0.1:7440", "[::1]:7440"))
    config.write(file, settings)
    assert config.load(file, {}) == settings


@pytest.mark.parametrize(
    "text",
    [
        "colour = 1",
        "udp_port = 'x'",
        "udp_port = 70000",
        "network = 'moon'",
        "embedder = 'oracle'",
        "bootstrap = [1]",
        "listen = 'no address'",
        "namespace = 'Not/OK'",
        "map_mib_max = 1",
        "map_mib_max = 100000000",
        "interest = ['Not/OK']",
        "retention = ['acme/chat']",
        "retention = ['acme/chat=0']",
        "retention = ['Not/OK=3']",
        "retention = ['acme=x']",
        "retention = ['acme=1', 'acme=30']",
        "residency = ['acme=eu-west', 'acme=us-east']",
        "residency = ['acme=eu/west']",
        "quota_namespace_mib_max = 0",
        "quota_namespace_logs_max = 0",
        "quota_namespace_entities_max = 0",
        "quota_org_namespaces_max = 0",
        "quota_reserved_permille = 0",
        "quota_reserved_permille = 1000",
        "= broken",
    ],
)
def test_an_invalid_setting_is_refused_with_a_hint(tmp_path: Path, text: str) -> None:
    file = tmp_path / "config.toml"
    file.write_text(text + "\n", encoding="utf-8")
    with pytest.raises(ConfigError) as caught:
        config.load(file, {})
    assert caught.value.hint
