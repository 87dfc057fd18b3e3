"""Files made by each release open whole."""

import os
from pathlib import Path

import pytest

from hive import HiveError, NotFound, connect
from hive.node.home import Home
from hive.node.migrations import saved_import_history
from tests.compatibility.release import LAST_RELEASE, PROTOCOL_4, PROTOCOL_6, PROTOCOL_7, since
from tests.support.postgres.postgres_world import is_in_files, sql
from tests.support.tiers import first_by_default

pytestmark = pytest.mark.usefixtures("set_age")
governed = pytest.mark.parametrize("commit", since(PROTOCOL_6))
upgraded = pytest.mark.parametrize("commit", since(PROTOCOL_7))
MAY_DIFFER = {"time_attested_by", "needs_upgrade"}  # prose, and formats that switch by themselves


def assert_includes(actual, expected, path=""):
    """Like equality, but `actual` may have new keys."""
    if isinstance(expected, dict):
        for key in expected.keys() - MAY_DIFFER:
            assert key in actual, f"{path}.{key}"
            assert_includes(actual[key], expected[key], f"{path}.{key}")
    elif isinstance(expected, list):
        assert len(actual) == len(expected), path
        for pair in zip(actual, expected, strict=True):
            assert_includes(*pair, f"{path}[]")
    else:
        assert actual == expected, path


def assert_whole_and_writable(hive, home, expected):
    assert_includes(hive(f"log --home {home}"), expected["log"])
    for shown in expected["shown"]:
        assert_includes(hive(f"show {shown['id']} --home {home}"), shown)
    written = hive(f"remember 'Pump nine is new' --home {home}")
    entries = expected["log"]["entries"]
    pumps = {entry["id"] for entry in entries if "Pump " in (entry["text"] or "")}
    hits = hive(f"recall pump --home {home}")["hits"]
    assert len(pumps) == 2
    assert {hit["id"] for hit in hits} >= {*pumps, written["id"]}


@pytest.mark.parametrize("home", first_by_default(1, ["acme", "laptop"]))
def test_home_opens_whole_and_keeps_its_identity(hive, in_place, expected, home):
    status = hive(f"status --home {home}")
    assert_includes(status, expected[home]["status"])
    assert status["node"]["peer"] == expected[home]["peer"]
    assert_whole_and_writable(hive, home, expected[home])


@pytest.mark.integration
def test_a_read_only_home_opens_and_stays_unchanged(hive, in_place, expected, monkeypatch):
    def contents():
        return {path: path.read_bytes() for path in Path("laptop").rglob("*") if path.is_file()}

    access = os.access
    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK and access(path, mode))
    Home(Path("laptop")).prepare()  # adds `.gitignore`, which only a real read-only volume refuses
    before = contents()
    assert_includes(hive("log --home laptop"), expected["laptop"]["log"])
    hive("token list --home laptop")
    saved_import_history(Path("laptop/imports"))  # as `hive retire --from` reads it
    assert contents() == before


def test_laptop_home_opens_after_all_its_records_expired(hive, in_place, expected, set_age):
    set_age(1_000)
    assert_whole_and_writable(hive, "laptop", expected["laptop"])


def test_forgotten_memory_stays_forgotten(hive, in_place):
    assert not any("4711" in hit["text"] for hit in hive("recall 'door code' --home acme")["hits"])


def test_file_imported_by_the_release_is_not_imported_again(hive, in_place, expected):
    hive("import pumps.md --home laptop")
    assert_includes(hive("log --home laptop"), expected["laptop"]["log"])


def test_backup_and_key_backup_restore_a_home(hive, expected):
    hive("restore acme.backup --home restored")
    line = "keys recover acme.keys --home restored --backup-passphrase-fd"
    assert_includes(hive(line), expected[line])
    assert_whole_and_writable(hive, "restored", expected["acme"])


@pytest.mark.integration
@pytest.mark.parametrize("commit", [PROTOCOL_4, LAST_RELEASE])  # the first has no record index
def test_one_command_restores_a_home_with_its_keys(hive, expected):
    line = "restore acme.backup --keys acme.keys --home restored"
    assert hive(f"{line} --dry-run --backup-passphrase-fd")["keys_checked"]
    hive(f"{line} --backup-passphrase-fd")
    assert_whole_and_writable(hive, "restored", expected["acme"])


def test_bundle_verifies(hive, expected):
    line = "verify commons.bundle --federation federation.root"
    assert_includes(hive(line), expected[line])
    assert hive(f"{line} --revocation dora.revocation")["is_valid"]


def test_federation_file_and_founder_keys_make_a_new_node(hive, expected):
    made = hive("init --home bell --name bell-1 --founder bell-founder --federation with-dora.root")
    assert made["federation"] == expected["acme"]["status"]["federation"]["id"]
    assert hive("status --home bell")["node"]["org"] == "bell"


def test_ceremony_begun_by_the_release_can_be_finished(hive):
    hive("found sign founding.proposal --yes --dir bell-founder -o new.sig")
    hive("found combine founding.proposal acme.sig new.sig -o new.root")
    assert Path("new.root").read_bytes() == Path("federation.root").read_bytes()


@governed
def test_governance_policies_graph_and_tokens_survive(hive, in_place, expected):
    assert_includes(hive("status --home ruled"), expected["ruled"]["status"])
    assert_includes(hive("log --home ruled"), expected["ruled"]["log"])
    for line, output in expected["reads"].items():
        assert_includes(hive(f"{line} --home ruled"), output, line)
    hive("governance verify governance.log")
    hive("governance verify --home ruled")
    assert hive("recall cough --agent doctor --home ruled")["hits"]
    assert "cough" not in str(hive("recall cough --agent legal --home ruled")["hits"])
    Path("new.toml").write_text('namespace = "org/new"')
    assert hive("policy propose new.toml --approve --home ruled")["state"] == "active"
    with connect("ruled", token=expected["token"]) as client:
        assert client.recall("valve")["hits"]


@pytest.mark.parametrize("commit", [PROTOCOL_6])
def test_a_stored_rule_that_can_never_match_is_reported_and_may_be_kept(hive, in_place):
    def findings():
        return {each["code"]: each["detail"] for each in hive("doctor --home ruled")["findings"]}

    assert 'rule "dead"' in findings()["dead_rule"]
    assert hive("remember otter --namespace org/spare --agent legal --home ruled")["id"]
    source = Path("spare.toml").read_text()
    Path("spare.toml").write_text(source + "retention_days = 9")
    kept = hive("policy propose spare.toml --approve --home ruled")
    assert (kept["state"], "cannot exist" in kept["changes"]["warnings"][0]) == ("active", True)
    Path("spare.toml").write_text(source.replace('"legal"', '"org/legal"'))
    hive("policy propose spare.toml --approve --home ruled")
    assert "dead_rule" not in findings()


def assert_upgraded_reads(hive, home, expected, *, without=()):
    for line, output in expected["upgraded_reads"].items():
        if line not in without:
            assert_includes(hive(f"{line} --home {home}"), output, line)


@upgraded
def test_upgraded_home_keeps_its_keys_read_log_cases_and_credentials(hive, in_place, expected):
    assert_upgraded_reads(hive, "upgraded", expected)
    with connect("upgraded") as client:
        assert [rule["name"] for rule in client.workload_list()["rules"]] == ["pods"]
        assert not client.search("otter")["hits"]  # it is unindexed
        assert client.remember("More bees", agent="bo", namespace="org/users/bo")["sequence"] == 2
        with pytest.raises(HiveError, match="retired"):
            client.remember("This quarter", namespace="org/chat")
    with connect("upgraded", agent="notary", key="notary.key") as notary:
        assert notary.remember("Lot 8 was sold")["sequence"] == 2


@upgraded
def test_stored_expiry_takes_effect(in_place, expected, set_age):
    (memory,) = expected["upgraded_reads"]["""list --where '{"floor": 3}'"""]["memories"]
    set_age(2)
    with connect("upgraded") as client, pytest.raises(NotFound):
        client.get(memory["id"])


@upgraded
@pytest.mark.parametrize("home", ["upgraded", "pruned"])
def test_checkpoint_and_paged_seal_load(hive, in_place, expected, home):
    with connect(home) as client:
        assert client.status()["replica_digest"] == expected[home]["digest"]
        assert_includes(client.policy_history(), expected["upgraded_reads"]["policy history"])
        kept = {key: expected[home]["governance"][key] for key in ("protocol", "first", "archive")}
        assert_includes(client.governance_status(), kept)
    hive(f"export --namespace org/sealed/b -o new.bundle --home {home}")
    assert b"seal-page" in Path("new.bundle").read_bytes()
    assert hive("verify new.bundle")["totals"] == {"valid": 1}


@upgraded
def test_exported_proofs_verify(hive, expected):
    for name in ("reads.hive", "certificate.json", "sealed.bundle", "originals.bundle"):
        assert_includes(hive(f"verify {name}"), expected[f"verify {name}"], name)
    hive("governance verify second.log --after first.log")


@upgraded
def test_moved_home_keeps_its_originals(hive, in_place):
    assert hive("recall laptop --home moved")["hits"][0]["text"] == "A note from the laptop"
    hive("export --originals -o new.bundle --home moved")
    assert hive("verify new.bundle")["totals"] == {"valid": 1}


@upgraded
def test_encrypted_backup_restores_a_home(hive, expected):
    hive("restore encrypted.backup --home restored --backup-passphrase-fd")
    hive("keys recover upgraded.keys --home restored --backup-passphrase-fd")
    assert_upgraded_reads(hive, "restored", expected, without=["token list"])


@governed
def test_governed_home_can_be_upgraded(hive, in_place, expected, monkeypatch):
    for name in ("HIVE_UDP_PORT", "HIVE_TLS_PORT"):  # the command starts the node
        monkeypatch.setenv(name, "0")
    assert hive("upgrade --yes --home ruled")["upgraded"]
    assert_includes(hive("log --home ruled"), expected["ruled"]["log"])


@pytest.fixture
def postgres_copy(files, postgres_url, monkeypatch):
    sql(postgres_url, Path("postgres.sql").read_text())
    monkeypatch.setenv("HIVE_POSTGRES_URL", postgres_url)
    return postgres_url


@pytest.mark.slow
@governed
def test_postgres_copy_is_continued(hive, in_place, expected, postgres_copy, postgres_server):
    assert hive("postgres sync --home ruled")["copied_row"] >= expected["postgres"]["copied_row"]
    (hit,) = hive("search 'valve sticks' --home ruled")["hits"]
    assert is_in_files(postgres_server, postgres_copy, b"three sticks")
    hive(f"forget {hit['id']} --home ruled")
    hive("compact --home ruled")
    assert not is_in_files(postgres_server, postgres_copy, b"three sticks")


@pytest.mark.slow
@governed
def test_postgres_copy_rebuilds_a_lost_home(hive, expected, postgres_copy):
    Path("rebuilt").mkdir()
    Path("rebuilt/config.toml").write_bytes(Path("ruled/config.toml").read_bytes())
    hive("keys recover ruled.keys --home rebuilt --backup-passphrase-fd")
    assert hive("postgres restore --home rebuilt")["discarded"] == 0
    texts = {entry["text"] for entry in hive("log --home rebuilt")["entries"]}
    assert texts >= {entry["text"] for entry in expected["ruled"]["log"]["entries"]}
    assert_includes(hive("policy history --home rebuilt"), expected["reads"]["policy history"])


@pytest.mark.slow
@upgraded
def test_postgres_tables_with_keys_are_continued(
    hive, in_place, expected, postgres_url, monkeypatch
):
    sql(postgres_url, Path("upgraded.sql").read_text())
    monkeypatch.setenv("HIVE_POSTGRES_URL", postgres_url)
    hive("postgres sync --home upgraded")
    assert_upgraded_reads(hive, "upgraded", expected)
    hive("remember 'Ann drinks water' --key drink --scope-id ann@example.org --home upgraded")
    (hit,) = hive("search drinks --home upgraded")["hits"]
    assert hit["text"] == "Ann drinks water"
