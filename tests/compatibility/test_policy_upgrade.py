"""Policies in a federation that the first release founded."""

import pytest

from tests.compatibility.release import ROOT

pytestmark = pytest.mark.slow


def test_agents_keep_the_assertions_of_the_release_and_a_proposal_names_them(
    release, hive, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    for line in (
        "found card --org org -n org --assertion hipaa_compliant=true --dir founder -o card",
        "found propose --name world --threshold 1 card -o proposal",
        "found sign proposal --yes --dir founder -o signature",
        "found combine proposal signature -o root",
        "init --home home --region eu --listen 127.0.0.1:0 --founder founder --federation root",
        "agent issue old --home home",
    ):
        release.hive(line, cwd=tmp_path)
    hive("agent issue new --home home")
    assert hive("remember otter --namespace org/healthcare --agent new --home home")["id"]
    warnings = hive(f"policy diff {ROOT}/examples/policies/healthcare.toml --home home")["warnings"]
    (names,) = (each.rpartition(": ")[2].split(", ") for each in warnings if "hipaa" in each)
    assert "old" in names
    assert "new" not in names
