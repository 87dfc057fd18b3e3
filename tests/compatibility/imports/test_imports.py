"""Files that release 0.9 imported, and that changed before their first import with this one."""

from pathlib import Path

import pytest

from tests.compatibility.release import PROTOCOL_13
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.slow
FORM = "Standard plan.\n\nPays by invoice.\n\nAgrees to mail.\n\n"


@pytest.mark.parametrize("release", [PROTOCOL_13], indirect=True)
def test_a_changed_folder_is_taken_over_under_a_name(release, tmp_path, monkeypatch):
    def memories():
        return run("h", "list", "--count", "100")["memories"]

    def id_of(part):
        return next(memory["id"] for memory in memories() if part in memory["text"])

    monkeypatch.chdir(tmp_path)
    write("d/gate.md", "The gate closes at nine.\n\nSecret one.\n\nSecret two.")
    write("d/gone.md", "Deleted.")
    write("d/Untitled.md", "Calls after four.")
    write("d/Ann.md", f"{FORM}Lives in Linz.")
    write("d/ids.csv", "id,name\n0970,Secret three\n1,Cy")
    write("d/plain.csv", "name,city\nDi,Ulm\nSecret four,Kiel")
    for line in ("init --upgraded", "import d"):
        release.hive(f"{line} --home h", cwd=tmp_path)
    run("h", "forget", *(memory["id"] for memory in memories() if "Secret" in memory["text"]))
    run("h", "update", id_of("gate"), "--priority", "9")
    write("d/gate.md", "The gate closes at ten.\n\nSecret one.")
    release.hive("import d --sync --home h", cwd=tmp_path)
    calls = id_of("Calls")
    Path("d/gone.md").unlink()
    Path("d/Untitled.md").rename("d/Marta.md")
    Path("d/Ann.md").rename("d/Bob.md").write_text(f"{FORM}Lives in Graz.")
    write("d/ids.csv", "id,name\n970,Secret three\n1,Cy")
    expected = [*f"{FORM}Lives in Graz.".split("\n\n"), "Calls after four."]
    expected += ["The gate closes at ten.", "id: 1\nname: Cy", "name: Di\ncity: Ulm"]
    for _ in range(2):
        done = run("h", "import", "d", "--source", "s", "--sync", "--yes")
        assert sorted(memory["text"] for memory in memories()) == sorted(expected)
        write("d/gate.md", "The gate closes at ten.\n\n# New\n\nSecret one.\n\nSecret two.")
    assert (done["imported"], done["refreshed"], done["removed"]) == (0, 0, 0)
    assert "s/Marta.md" in str(run("h", "history", calls))
    assert "Ann" not in str(run("h", "history", id_of("mail")))
    assert {memory["metadata"].get("name") for memory in memories()} == {None, "Cy", "Di"}
