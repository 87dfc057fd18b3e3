"""Imports with only a URL and a token, and the destinations of hive's own exports."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from hive import connect
from hive.errors import ConfigError, NotPermitted, Refused
from hive.store.import_log import Block, ImportLog, Stamp
from tests.support.importers.spaces import run, write
from tests.support.node.server_world import serving

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("remote") / "home") as served:
        yield served


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def job(served, token, *words):
    env = {"HIVE_URL": served.url, "HIVE_TOKEN": token, "HIVE_HOME": "absent"}
    done = CliRunner().invoke(main, [*words, "--json"], env=env)
    assert done.exit_code == 0, (done.output, done.exception)
    assert not Path("absent").exists()
    return json.loads(done.stdout)


def texts(served, prefix):
    return sorted(memory["text"] for memory in served.operator.memories(prefix=prefix))


def test_a_job_continues_a_source_and_respects_the_erasures_of_another_agents_import(served):
    commands = [("import", "a.csv", "--source", "s"), ("import", "a.md"), ("kg", "import", "l.csv")]
    write("a.csv", "id,text\n1,Orla in Linz\n2,old")
    write("a.md", "Orla keeps bees.")
    write("l.csv", "subject,relation,object\nOrla,in,Linz")
    for words in commands:
        run(served.home, *words, "-n", "home/job")
    run(served.home, "subject", "erase", "Orla", "--yes")
    write("a.csv", "id,text\n1,Orla in Graz\n2,new")
    token = served.token_of("job")
    assert [job(served, token, *words, "--sync")["forgotten"] for words in commands] == [1, 1, 1]
    assert texts(served, "home/job") == ["new"]


def test_a_job_and_the_operator_share_the_history_of_notes(served):
    words = "import", "a.md", "-n", "home/notes"
    for number in (0, 1, 0, 1):
        write("a.md", f"The code is {number}.")
        done = job(served, served.token, *words) if number % 2 else run(served.home, *words)
        assert (done["imported"], texts(served, "home/notes")) == (1, [f"The code is {number}."])


def test_the_variable_does_not_divert_an_import_from_a_home(served):
    write("a.md", "Private.")
    env = {"HIVE_URL": served.url, "HIVE_TOKEN": served.token_of("mcp"), "HIVE_HOME": served.home}
    assert CliRunner().invoke(main, ["import", "a.md"], env=env).exit_code == 0
    assert texts(served, "home/mcp") == []


def test_an_agent_reaches_only_the_history_of_its_namespaces(served, monkeypatch):
    other = served.operator.link("a", "b", "c", namespace="home/other")["id"]
    served.operator.agent_issue(
        name="reader", capabilities=[{"prefix": "home", "actions": ["recall"]}]
    )
    with connect(served.home, agent="reader") as reader, pytest.raises(Refused):
        reader.call("import_history_add", blocks=["x"], namespace="home")
    with connect(served.url, token=served.token_of("own")) as agent:
        for operation in (
            "import_history",
            "import_history_add",
            "import_states",
            "import_links",
            "import_erased",
            "import_rows",
        ):
            with pytest.raises(NotPermitted):
                agent.call(operation, namespace="home/other")
        assert agent.call("import_states", versions=[other])["absent"] == [other]
        assert agent.call("import_links", versions=[other])["links"] == []
        with pytest.raises(ConfigError):
            agent.call("import_history_add", blocks=["x\nhome/other y"])
        blocks = ["x", "1 a 0 1 {", '2 b 0 1 ["events",[],1,2]', '3 c 0 1 ["ids","b",[1]]']
        agent.call("import_history_add", blocks=blocks)
        stored = agent.call("import_history")["blocks"]
        assert [Stamp.split(block)[1] for block in stored] == blocks
        monkeypatch.setattr(ImportLog, "size_bytes", lambda self: 2**40)
        with pytest.raises(NotPermitted, match="size limit"):
            agent.call("import_history_add", blocks=["x"])
    write("a.csv", "id,text\n1,a")
    assert run(served.home, "import", "a.csv", "-n", "home/own")["imported"] == 1


def test_a_torn_block_hides_no_other(tmp_path):
    log = ImportLog(tmp_path)
    log.append([Block("a", "first"), Block("a", "torn")])
    log.path.write_bytes(log.path.read_bytes()[:-9])
    log.append([Block("a", "last"), Block("a/b", "other")])
    assert [block.content for block, _ in log.read(0, "a")] == ["first", "last"]


@pytest.mark.parametrize(
    "words", [("a.jsonl",), ("d.txt",), ("kg", "b.jsonl"), ("kg", "c.graphml")]
)
def test_an_export_returns_to_its_namespaces_or_is_refused(served, words):
    *group, name = words
    client = served.operator
    text = f"Dora of {name}"
    spaces = [f"commons/{name[0]}", f"home/{name[0]}"]
    policy = f'namespace = "{spaces[1]}"\nregions = ["eu-*", "{served.living.node.own.region}"]'
    client.call("policy_propose", source=policy, approve=True, wait_s=60)
    link = {"subject": text, "relation": "in", "object": "Linz"}
    verb, content = ("link", link) if group else ("remember", {"text": text})
    ids = [client.call(verb, namespace=space, **content)["id"] for space in spaces]
    run(
        served.home,
        *group,
        "export",
        *([text] if group else ids),
        "-o",
        name,
        *["--format=jsonl"] * (not group),
    )
    client.forget(ids)
    exported = Path(name).read_text()
    federation = client.call("status")["federation"]["id"]
    elsewhere = {
        "another federation": exported.replace(federation, "0" * len(federation)),
        "kept in eu-*": exported.replace(spaces[1], "home/anywhere"),
        "cannot write": exported.replace(spaces[1], "bell/private"),
    }
    for message, changed in elsewhere.items():
        write(f"other/{name}", changed)
        done = CliRunner().invoke(main, [*group, "import", f"other/{name}", "--home", served.home])
        assert (bool(done.exit_code), message in done.stderr) == (True, True), done.output
    if group:
        assert (
            "kg import" in CliRunner().invoke(main, ["import", name, "--home", served.home]).stderr
        )
    run(served.home, *group, "import", name, "--again")
    found = client.kg_query(text)["links"] if group else list(client.memories())
    assert sorted(x["namespace"] for x in found if text in x.values()) == spaces


def test_an_agent_is_told_of_no_copy_that_it_may_not_read(served, monkeypatch):
    text, project = "Ann Weller is treated for diabetes.", ["home/earlier", "home/present"]
    monkeypatch.setattr("hive.api.projects.names_in_project", lambda *_: project)
    grant = {"prefix": "home/present", "actions": ["recall", "remember", "forget_own"]}
    served.operator.agent_issue(name="clerk", capabilities=[grant])
    _, readable = (served.operator.remember(text, namespace=name)["id"] for name in project)
    token = served.operator.call("token_create", agent="clerk")["token"]
    with connect(served.url, token=token) as agent:
        done = agent.forget([agent.remember(text, namespace="home/present")["id"]])
    assert [copy["id"] for copy in done["copies"]] == [readable]


def test_an_agent_cannot_confirm_a_text_that_was_erased_where_it_may_not_read(served, monkeypatch):
    text = "Ann Weller is treated for asthma."
    project = ["home/before", "home/now"]
    monkeypatch.setattr("hive.api.projects.names_in_project", lambda *_: project)
    grant = {"prefix": "home/now", "actions": ["recall", "remember"]}
    served.operator.agent_issue(name="guesser", capabilities=[grant])
    served.operator.forget([served.operator.remember(text, namespace="home/before")["id"]])
    token = served.operator.call("token_create", agent="guesser")["token"]
    question = {"namespace": "home/now", "entries": [{"text": text}]}
    assert served.operator.call("import_erased", **question)["matches"]
    with connect(served.url, token=token) as agent:
        assert agent.call("import_erased", **question)["matches"] == []
