from dataclasses import replace

from hive.node.monitoring import health
from hive.node.monitoring.resources import http_certificate
from hive.server.http import listener
from tests.server.http.helpers import write_certificate


def test_the_certificate_in_use_is_reported_before_and_after_it_expires(in_world):
    async def scenario(world):
        node = world.node("acme-1")
        node.settings = replace(node.settings, http_cert_file="http.pem")

        def codes(findings):
            return [finding["code"] for finding in findings if "certificate" in finding["code"]]

        write_certificate(node.home.path / "http.pem", until=2021)
        listener._tls_context(node)
        write_certificate(node.home.path / "http.pem")
        assert codes(health.findings(node)) == ["http_certificate_invalid"]
        listener._tls_context(node)
        assert codes(health.findings(node)) == []
        end_ms = node.metrics.http_certificate_ms[1]
        for days, expected in ((15, []), (13, ["http_certificate_expiring"])):
            assert codes(http_certificate.findings(node, end_ms - days * 86_400_000)) == expected

    in_world(scenario, names=("acme-1",))
