"""The set-up file: its digest, and the line of each mistake."""

import pytest

from hive.apply import record
from hive.apply.desired import Right
from hive.apply.reading import read_files
from hive.errors import ConfigError, StoreError
from tests.apply.helpers import FEDERATION, IDS, file_text, read

VOTERS = 'voters = ["acme/acme-1"]\n'
WITH_POLICY = file_text(f'{VOTERS}policies = ["notes.toml"]')
POLICY = 'namespace = "acme/notes"\n'
PRIVATE = f"""format = 1
revision = 7
federation = "{FEDERATION}"
[members.acme.agents.scribe]
allow = ["acme=recall,link"]
"""


def at_top(lines):
    return file_text(lines)


def in_bell(lines):
    return file_text(acme="", bell=lines)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (at_top("root = { holders = [  #!"), None),
        (at_top("voter = []  #!"), "unknown key 'voter'"),
        (at_top('root = { holders = ["acme"], threshold = 2 }  #!'), "root.threshold"),
        (at_top('[root]\nthreshold = true  #!\nholders = ["acme"]'), "root.threshold"),
        (at_top('root = { holders = ["acme", "acme"], threshold = 2 }  #!'), "twice"),
        (at_top('root.holders = ["dale"]  #!\nroot.threshold = 1'), "no member is named 'dale'"),
        (at_top('voters = ["acme-1"]  #!'), "invalid voter"),
        (at_top(f"{VOTERS}faults = 1  #!"), "at least 4 voters"),
        (at_top("policies = [{ source = \"namespace = 'a'\" }]  #!"), "needs voters"),
        (at_top(f'{VOTERS}policies = ["absent.toml"]  #!'), "cannot be read"),
        (at_top(f'{VOTERS}policies = ["."]  #!'), "not a regular file"),
        (at_top(f"{VOTERS}[[policies]]\nsource = '''\n{POLICY}reader = 1  #!\n'''"), "'reader'"),
        (at_top('checkpoint = "00ff"  #!'), "invalid `checkpoint`"),
        (at_top("#! \u202e"), "control character"),
        (file_text().replace("format = 1", "format = 2  #!\nnew = 1"), "only format 1"),
        (file_text().replace("revision = 1", "revision = 0  #!"), "invalid `revision`"),
        (file_text().replace(f'{IDS["bell"]}"', 'b254"  #!'), "members.bell.id"),
        (file_text().replace(f'{IDS["corp"]}"', f'{IDS["bell"]}"  #!'), "has the id of bell"),
        (file_text().replace('"acme"', '"bell"  #!', 1), "join before itself"),
        (in_bell('nodes.a.region = "eu"\nnodes.b.role = "boss"  #!'), "members.bell.nodes.b.role"),
        (in_bell('nodes.a = { allow = ["bell=all"] }  #!'), "only a writer"),
        (in_bell('regions = ["eu"]\nnodes.a.region = "us"  #!'), "may not run nodes"),
        (in_bell('agents."No Name".allow = ["bell=all"]  #!'), "not a valid name"),
        (in_bell('agents.a.allow = ["bell=read"]  #!'), "members.bell.agents.a.allow"),
        (in_bell("agents.a.allow = []  #!"), "members.bell.agents.a.allow"),
        (in_bell("agents.a.token = true  #!"), "is missing"),
        (at_top(f"{VOTERS}policies = '''\nvoter = 1'''\nvoter = 1  #!"), "unknown key"),
    ],
    ids=lambda value: value if value and len(value) < 40 else "",
)
def test_a_mistake_is_reported_with_its_line(tmp_path, text, message):
    line = text[: text.index("#!")].count("\n") + 1
    expected = rf"federation.toml, line {line}: .*{message}" if message else r", line \d+: "
    with pytest.raises(ConfigError, match=expected):
        read(tmp_path, text)


def test_a_mistake_in_a_policy_names_that_file(tmp_path):
    with pytest.raises(ConfigError, match=r"notes\.toml, line 2: "):
        read(tmp_path, WITH_POLICY, notes=f"{POLICY}regions = 5")


def test_the_digest_covers_the_policies_but_not_the_line_ends(tmp_path):
    digest = read(tmp_path, WITH_POLICY, notes=POLICY).digest
    assert read(tmp_path, "\ufeff" + WITH_POLICY.replace("\n", "\r\n")).digest == digest
    assert read(tmp_path, WITH_POLICY + "# a remark").digest != digest
    assert read(tmp_path, WITH_POLICY, notes=f'{POLICY}readers = ["bell"]').digest != digest


def test_a_private_file_adds_only_nodes_and_agents(tmp_path):
    alone = read(tmp_path, file_text(), private=PRIVATE)
    paths = [tmp_path / "private.toml", tmp_path / "federation.toml"]
    both = read_files(paths)
    assert both.members["acme"].agents[0].rights == (Right("acme", ("link", "recall")),)
    assert alone.digest != both.digest == read_files(paths[::-1]).digest
    for text, message in [
        (VOTERS + PRIVATE, "unknown key 'voters'"),
        (f'{PRIVATE}[members.acme]\nassertions = ["x"]', "unknown key 'assertions'"),
        (PRIVATE.replace(FEDERATION, "e" * 64), "different federations"),
        (file_text(), "one too many"),
    ]:
        paths[0].write_text(text)
        with pytest.raises(ConfigError, match=message):
            read_files(paths)


def test_a_home_refuses_older_or_changed_files_of_either_kind(tmp_path):
    def both(shared, private):
        read(tmp_path, shared, private=private)
        return read_files([tmp_path / "federation.toml", tmp_path / "private.toml"])

    shared = file_text(revision=2)
    accepted = record.Record().accepting(both(shared, PRIVATE), 0)
    record.save(tmp_path, accepted.accepting(read(tmp_path, shared), 0))
    stored = record.load(tmp_path, FEDERATION)
    stored.require_not_older(both(shared, PRIVATE.replace("= 7", "= 8")))
    for files, message in [
        ((file_text(), PRIVATE), "shared file has revision 1"),
        ((shared + "#", PRIVATE), "shared file or one of its policies has changed"),
        ((shared, PRIVATE.replace("= 7", "= 6")), "private file has revision 6"),
    ]:
        with pytest.raises(ConfigError, match=message):
            stored.require_not_older(both(*files))
    (tmp_path / "apply.json").write_text('{"format": 1}')
    with pytest.raises(StoreError, match="damaged"):
        record.load(tmp_path, FEDERATION)
