"""The receive buffer of the node's UDP socket."""

from functools import partial
from pathlib import Path

import pytest

from hive.node.monitoring import network_checks
from hive.transport.datagrams import udp
from tests.node.network.helpers import ROUTED
from tests.support.node.node_world import found, living, run


@pytest.mark.parametrize("excess", [0, 4_096])
def test_doctor_reports_a_receive_buffer_that_the_kernel_capped(excess, tmp_path, monkeypatch):
    limit = int(Path("/proc/sys/net/core/rmem_max").read_text())
    config = partial(udp.UdpConfig, buffer_bytes=limit + excess)
    for module in (udp, network_checks):
        monkeypatch.setattr(module, "UdpConfig", config)
    home = found(tmp_path, ("acme",)).member("acme")

    async def main():
        async with living(home, listen="0.0.0.0", advertise=ROUTED) as node:
            findings = (await node.call("doctor"))["findings"]
        details = [each["detail"] for each in findings if each["code"] == "udp_buffer_small"]
        assert details == ([f"{limit} of {limit + excess} bytes"] if excess else [])

    run(main)
