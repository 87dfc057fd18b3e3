from __future__ import annotations

from pathlib import Path

import pytest

from hive.node import config


def test_a_change_keeps_the_comments_and_the_mode(tmp_path: Path) -> None:
    text = "# mine\nname = 'a'\nudp_port = 1  # firewall\noutbox = true # trains\n# end"
    (file := tmp_path / "config.toml").write_text(text, "utf-8-sig")
    file.chmod(0o600)
    config.amend(file, udp_port=2, outbox=False, bootstrap=("127.0.0.1:1",))
    assert file.read_text().startswith(text.replace("1", "2").replace("true", "false"))
    assert config.load(file, {}).bootstrap == ("127.0.0.1:1",)
    config.write(moved := tmp_path / "moved.toml", config.load(file, {}), layout=file)
    assert (moved.read_text(), moved.stat().st_mode & 0o777) == (file.read_text(), 0o600)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_settings_are_added_to_a_file_with_a_byte_order_mark(tmp_path, encoding) -> None:
    (file := tmp_path / "config.toml").write_text("# Zoë's\r\nudp_port = 1", encoding)
    config.add_missing(file, {"udp_port": 2, "tls_port": 3})
    settings = config.load(file, {})
    assert (settings.udp_port, settings.tls_port) == (1, 3)
    assert file.read_text("utf-8-sig").startswith("# Zoë's\n")


@pytest.mark.parametrize("last_comma", ["", ","])
@pytest.mark.parametrize("hosts", ["", "a", "b", "c", "abc", "cab", "acb", "ac", "cb", "cde"])
def test_a_changed_list_keeps_the_comments_inside_it(tmp_path, hosts, last_comma) -> None:
    file = tmp_path / "config.toml"
    file.write_text(f'bootstrap = [\n  # seeds\n  "a:1", # a\n  "b:1"{last_comma} # b\n] # end\n')
    seeds = tuple(f"{host}:1" for host in hosts)
    config.amend(file, bootstrap=seeds)
    assert config.load(file, {}).bootstrap == seeds
    for comment in ("seeds", "end", *set(hosts) & set("ab")):
        assert f"# {comment}" in file.read_text()
