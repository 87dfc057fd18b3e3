import json
from dataclasses import replace

from hive.memory.proofs.bundle import parse_bundle_untrusted, write_bundle
from hive.memory.proofs.lineage import write_lineage
from tests.cli.memory.helpers import objects


def test_lineage_verifies_offline_and_names_the_first_broken_item(ask, laptop, folder):
    source = ask("remember 'pressure reading'")["id"]
    fact = ask(f"kg link {source[:12]} about pump --parent {source}")["id"]
    decision = ask(f"remember 'replace the pump' --parent {fact}")["id"]
    assert objects(ask(f"kg query {source}")) == ["pump"]
    assert [each["id"] for each in ask(f"lineage {source}")["descendants"]] == [fact, decision]
    assert ask(f"lineage {decision} --depth 1")["truncated"]
    assert "pressure reading" in laptop.type("lineage", decision).stdout
    ask(f"export --lineage {decision} -o why.bundle")
    assert ask("verify why.bundle")["lineage"] == {"id": decision, "count": 3, "first_broken": None}
    assert ask("import why.bundle")["absent"] == 0

    content = (folder / "why.bundle").read_bytes()
    bundle = parse_bundle_untrusted(content)
    records = [record.to_bytes() for record in bundle.records]
    first, second, third = bundle.deltas

    def rebuilt(*deltas, root=third.id):
        return write_lineage(root, write_bundle(records, deltas))

    for tampered, id, reason in (
        (content.replace(b"pressure", b"pleasure"), source, "body_mismatch"),
        (rebuilt(first, third), fact, "not_in_bundle"),
        (rebuilt(replace(first, body=b""), second, third), source, "no_body"),
        (rebuilt(*bundle.deltas, root=second.id), decision, "not_in_lineage"),
    ):
        done = laptop.type("verify", "-", "--json", stdin=tampered)
        report = json.loads(done.stdout)
        assert (done.exit_code, report["is_valid"]) == (1, False)
        assert report["lineage"]["first_broken"]["reason"] == reason
        assert f"delta {id}" in done.stderr

    ask(f"forget {source}")
    ask(f"export --lineage {decision} -o later.bundle")
    assert ask("verify later.bundle")["totals"]["forgotten"] == 1
    assert b"pressure" not in (folder / "later.bundle").read_bytes()
