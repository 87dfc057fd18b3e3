"""Organisations gain rights, leave and are expelled."""

import json
import re
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.node.node_world import address, eventually, found
from tests.support.postgres.postgres_world import is_in_files

HIPAA = """namespace = "{}"
rules = '''
@id("hipaa")
forbid (principal, action == Hive::Action::"recall", resource)
unless {{ principal.assertions.contains("hipaa=true") }};
@id("interns")
forbid (principal, action, resource) when {{ principal.assertions.contains("intern") }};
'''
"""


def warnings_for(world, home, namespace):
    Path("p.toml").write_text(HIPAA.format(namespace))
    return [each for each in world.ask(home, "policy diff p.toml")["warnings"] if "needs" in each]


def codes(world, home):
    return [
        each["code"] for each in json.loads(world.type(home, "doctor --json").stdout)["findings"]
    ]


def scan(contains):
    """Starts again if an erasure pass replaces a file meanwhile."""
    while True:
        with suppress(FileNotFoundError):
            return contains()


def on_disk(home, text):
    def contains():
        files = (each for each in Path(home).rglob("*") if each.is_file())
        return any(text.encode() in each.read_bytes() for each in files)

    return scan(contains)


def logged(world, home):
    return world.type(home, "log --json").stdout


def succeeds(world, home, line):
    eventually(lambda: not world.type(home, line).exit_code, line, 90)


def test_the_hint_of_an_unobtainable_assertion_works(world):
    world.ask("acme", "init --org acme --region eu")
    (warning,) = warnings_for(world, "acme", "acme/health")
    assert "hipaa=true, which no organisation" in warning
    world.ask("acme", "policy propose p.toml --approve")
    world.ask("acme", "remember 'PATIENT-7 has asthma' -n acme/health")
    for line in re.findall("`hive (.*?)`", warning):
        world.ask("acme", line.replace("NAME", "doctor"))
    assert "PATIENT-7" in world.type("acme", "list --agent doctor --json").stdout
    assert "PATIENT-7" not in world.type("acme", "list --agent me --json").stdout
    assert not warnings_for(world, "acme", "acme/health")

    assert world.ask("acme", "org grant acme --assertion hipaa=true")["state"] == "approved"
    world.fails("acme", "org grant acme", 2, "no right was given")
    world.fails("acme", "org grant acme --nodes 1", 2, "only adds")
    world.fails("acme", "org grant bell --nodes 99", 2, "no member")
    many = " ".join(f"--assertion a{number}" for number in range(16))
    world.fails("acme", f"org grant acme {many}", 2, "17 assertions")


def test_a_member_gains_an_assertion_a_region_and_a_quota(world):
    world.start("--assertion hipaa=true")
    world.enrol("bell", "--region eu --nodes 1")
    assert "no owner (only acme)" in warnings_for(world, "bell", "bell")[0]
    world.fails("bell", "invite bell-2 --region us", 2, "one of: eu")

    asked = world.ask("bell", "org grant bell --assertion hipaa=true --region us --nodes 2")
    assert (asked["state"], asked["adds"]["regions"]) == ("pending", ["us"])
    world.ask("acme", "org extend bell")  # this newer record must not hide the grant
    world.ask("acme", f"org approve bell --fingerprint {asked['fingerprint']}")
    succeeds(world, "bell", "agent issue doctor --allow bell=recall --assertion hipaa=true")
    invite = world.ask("bell", "invite bell-2 --region us --writer")["invite"]
    assert world.ask("bell-2", f"join {invite} --listen {address()}")["region"] == "us"
    world.share("bell", "acme", "commons")


def test_with_offline_keys_a_grant_takes_effect_at_the_issuers_renewal(world, tmp_path):
    found(tmp_path).member("acme", "acme")
    world.up("acme")
    fingerprint = world.ask("acme", "org grant acme --assertion x")["fingerprint"]
    for org in ("acme", "bell"):
        world.ask("acme", f"org approve acme --fingerprint {fingerprint} --dir {org}-founder")
    assert "rights_not_issued" in codes(world, "acme")
    world.ask("acme", "org renew --dir acme-founder")
    assert "rights_not_issued" not in codes(world, "acme")
    world.ask("acme", "agent issue doctor --allow acme=recall --assertion x")
    world.ask("acme", "org export -o granted")
    world.ask("acme", "org propose --renew acme --federation granted -o renewal")
    world.ask("acme", "org sign renewal --dir acme-founder -o sig")  # its card has no assertion


@pytest.mark.slow
def test_an_expelled_node_learns_it_after_a_restart_and_the_owners_forget_its_memories(world):
    world.start()
    world.enrol("bell")
    join, fingerprint = world.apply("corp", "--share commons --share bell/joint", sponsor="bell")
    world.ask("acme", f"org approve corp --fingerprint {fingerprint}")
    world.ask("corp", join)
    world.up("corp")
    world.settle()
    world.fails("bell", "org expel corp --yes", 3, "only a root holder")
    for home in ("bell", "acme"):
        world.ask(home, "org holders acme bell --threshold 2")
    world.settle()
    world.fails("acme", "org expel bell --yes", 1, "holds a part of the root")
    for writer, reader, namespace in (
        ("acme", "corp", "commons"),
        ("corp", "acme", "commons"),
        ("corp", "bell", "commons"),
        ("bell", "corp", "bell/joint"),
        ("corp", "bell", "bell/joint"),
    ):
        world.share(writer, reader, namespace)
    world.ask("corp", "remember 'our own secret'")
    world.ask("corp", "search from")  # builds the index
    world.down("corp")

    asked = world.ask("acme", "org expel corp --yes")
    assert (asked["state"], asked["waiting_for"]) == ("pending", ["bell"])
    assert world.ask("bell", "org requests")["requests"][0]["writes_cut_off"] == 0
    world.fails("bell", "org expel corp --yes", 1, asked["fingerprint"])
    world.fails("acme", "org forget corp -n commons --yes", 1, "has left or was expelled")
    world.ask("bell", "org requests corp -o proposal")
    signed = world.type("-", "org sign proposal --dir bell/keys -o sig")
    assert "the whole organisation corp" in signed.stderr
    world.ask("bell", f"org approve corp --fingerprint {asked['fingerprint']} --signature sig")
    eventually(lambda: "expelled" in world.type("bell", "org list").stdout, "bell knows", 90)
    assert "from corp in bell/joint" in logged(world, "bell")  # acme may not hold it
    assert "from corp in commons" in logged(world, "acme")

    assert on_disk("corp", "from acme in commons")
    world.up("corp")
    eventually(lambda: "was expelled" in world.type("corp", "org list").stdout, "it is told", 90)
    eventually(lambda: not world.ask("corp", "status")["departure"]["to_erase"], "it erases", 90)
    assert codes(world, "corp")[0] == "departed"
    assert not {"alone", "not_fresh"} & set(codes(world, "corp"))
    world.down("corp")
    world.ask("corp", "export -o own.jsonl")
    kept = {json.loads(line)["text"] for line in Path("own.jsonl").read_text().splitlines()}
    assert kept == {"our own secret", "from corp in commons", "from corp in bell/joint"}
    assert not on_disk("corp", "from acme in commons")
    assert not on_disk("corp", "from bell in bell/joint")

    world.ask("acme", "governance enable --voter acme/acme-1 --dir acme/keys --dir bell/keys")
    targets = world.ask("acme", "org forget corp -n commons --dry-run")["targets"]
    world.fails("acme", f"forget {targets[0]} --yes", 3, "hive org forget corp")
    (action,) = world.ask("acme", "org forget corp -n commons --yes")["actions"]
    assert (action["state"], action["departed"]) == ("pending", "corp")
    assert action["needs"] == [{"threshold": 2, "approvers": ["acme", "bell"], "approved": 1}]
    world.down("acme")
    world.up("acme")  # the held forget survives, although the namespace has no policy
    assert "from corp in commons" in logged(world, "acme")
    succeeds(world, "bell", f"policy approve {action['id']}")
    for home in ("acme", "bell"):
        eventually(lambda h=home: "from corp in commons" not in logged(world, h), "erased", 90)
    assert "from corp in bell/joint" in logged(world, "bell")

    world.ask("acme", f"export {targets[0]} -o gone.bundle")
    world.ask("acme", "verify gone.bundle")
    invite = world.ask("acme", "invite acme-2 --writer")["invite"]
    world.ask("acme-2", f"join {invite} --listen {address()}")
    world.up("acme-2")
    eventually(lambda: "forgotten" in logged(world, "acme-2"), "a newcomer forgets it too", 90)
    assert "from corp" not in logged(world, "acme-2")


@pytest.mark.slow
def test_certificates_and_reviews_name_a_former_member_instead_of_waiting_for_it(world):
    def certificate(case):
        return json.loads(world.type("acme", f"subject certificate {case} -o {case} --json").stdout)

    world.start()
    world.ask("acme", "governance enable")
    world.enrol("corp")
    world.settle()
    world.share("acme", "corp", "commons")
    world.share("corp", "acme", "commons")
    theirs = world.ask("acme", "subject erase 'from corp' --yes")["case"]
    world.ask("acme", "org expel corp --yes")
    world.down("corp")

    assert [x["state"] for x in world.ask("acme", "subject requests")["requests"]] == ["departed"]
    review = world.ask("acme", "audit access commons")
    assert [each["org_name"] for each in review["orgs"]] == ["acme"]
    assert "corp was expelled" in review["warnings"][-1]

    ours = world.ask("acme", "subject erase 'from acme' --yes")["case"]
    assert certificate(ours)["is_complete"]
    assert world.ask("-", f"verify {ours}")["former_members"] == ["corp"]

    succeeds(world, "acme", "org forget corp -n commons --yes")
    eventually(lambda: "from corp" not in logged(world, "acme"), "forgotten", 90)
    (outstanding,) = certificate(theirs)["outstanding"]
    assert "kept_by_former_member" in outstanding


@pytest.mark.slow
def test_an_organisation_leaves(world, monkeypatch):
    """Threat (malicious author): Telling a node that it was expelled, so that it erases.
    Defence: Only a revocation that verifies counts.
    """
    world.start()
    world.enrol("bell")
    world.enrol("corp")
    invite = world.ask("corp", "invite corp-2 --writer")["invite"]
    world.ask("corp-2", f"join {invite} --listen {address()}")
    world.up("corp-2")
    world.settle()
    world.share("bell", "corp-2", "commons")
    world.share("bell", "corp", "commons")
    world.fails("acme", "org leave --yes", 1, "holds a part of the root")
    world.fails("corp", "org leave", 1, "--yes")
    world.fails("corp-2", "org leave --yes", 3, "--dir")
    world.down("corp-2")
    world.fails("corp-2", "org leave --yes --dir corp/keys", 1, "reaches no other organisation")
    world.ask("acme", "governance enable --voter corp/corp-1")
    succeeds(world, "corp", "governance probe")
    world.fails("corp", "org leave --yes", 1, "no quorum")
    world.ask(
        "acme", "governance voters --voter acme/acme-1 --voter bell/bell-1 --voter corp/corp-1"
    )
    corp = world.nodes["corp"]
    eventually(lambda: len(corp.governance.status().configuration.voters) == 3, "3 voters", 90)
    eventually(lambda: not corp.governance.status().is_changing, "the change ends", 90)

    succeeds(world, "corp", "remember 'last words' -n commons")
    eventually(lambda: "last words" in logged(world, "acme"), "one member has it", 90)
    left = world.ask("corp", "org leave --yes")
    assert any("replace its voters" in each for each in left["warnings"])
    assert not on_disk("corp", "from bell in commons")
    recalled = world.type("corp", "recall words").stdout
    assert "last words" in recalled
    assert "revoked" not in recalled
    world.fails("corp", "remember more -n commons", 3, "`hive init --move`")
    for home in ("acme", "bell"):
        eventually(lambda h=home: "(left)" in world.type(h, "org list").stdout, "it knows", 90)
        eventually(lambda h=home: "last words" in logged(world, h), "the write stays", 90)
    succeeds(world, "bell", "governance probe")
    assert world.ask("corp", "org leave --yes")["state"] == "left"
    eventually(lambda: world.ask("corp", "status")["departure"]["announced"], "confirmed", 90)

    acme = world.nodes["acme"].identity.org_requests
    genuine, forged_count = acme._evidence_for, []

    def forged(signer):
        *signers, revocation = genuine(signer)
        forged_count.append(1)
        return *signers, revocation[:-1] + bytes([revocation[-1] ^ 1])

    world.down("bell", "corp")
    with monkeypatch.context() as patch:
        patch.setattr(acme, "_evidence_for", forged)
        world.up("corp-2")
        eventually(lambda: forged_count, "it asks", 90)
        assert "from bell in commons" in logged(world, "corp-2")
    eventually(lambda: "has left" in world.type("corp-2", "doctor").stdout, "it is told", 90)
    eventually(lambda: not on_disk("corp-2", "from bell in commons"), "it erases", 90)


@pytest.mark.slow
def test_a_former_member_clears_postgres_and_exports_its_audited_data(
    world, postgres_server, postgres_url
):
    def in_postgres(text):
        return scan(lambda: is_in_files(postgres_server, postgres_url, text.encode()))

    world.start()
    world.ask("acme", "governance enable")
    world.enrol("corp")
    world.down("corp")
    config = Path("corp/config.toml")
    config.write_text(f'postgres_url = "{postgres_url}"\n{config.read_text()}')
    world.up("corp")
    world.settle()
    Path("p.toml").write_text('namespace = "corp"\naudit_reads = true\n')
    succeeds(world, "corp", "policy propose p.toml --approve")
    succeeds(world, "corp", "remember 'our patient'")
    lines = (json.dumps({"text": f"quokka {number}"}) for number in range(300))  # a long cut
    Path("many.jsonl").write_text("\n".join(lines))
    world.ask("acme", "import many.jsonl -n commons")
    eventually(lambda: in_postgres("quokka 299"), "copied", 90)

    assert world.ask("acme", "org expel corp --yes")["state"] == "approved"
    eventually(lambda: not in_postgres("quokka"), "erased", 120)
    eventually(lambda: not on_disk("corp", "quokka"), "erased in the home", 90)
    eventually(lambda: in_postgres("our patient"), "its own data stays", 90)
    assert world.ask("corp", "export -o own.jsonl")["count"] == 1
