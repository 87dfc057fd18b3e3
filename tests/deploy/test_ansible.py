"""The playbook builds the production guide's federation, and its second run changes nothing."""

import re
import shlex
import shutil

import pytest

from tests.docs.docs_pages import PRODUCTION, ROOT, Shell, steps
from tests.support.forking import forking_hive

pytestmark = [pytest.mark.slow, pytest.mark.release]

PLAY = "ansible-playbook -i inventory.yml examples/deploy/playbook.yml"
ORGS = ("acme", "bell", "corp")
APPLY = "hive apply federation/federation.toml --dry-run --home"


@pytest.fixture
def shell(tmp_path, request):
    if not (shutil.which("ansible-playbook") or request.config.getoption("--require-tools")):
        pytest.skip("ansible-core is not installed")
    shutil.copytree(ROOT / "examples", tmp_path / "examples")
    with Shell(tmp_path, str(forking_hive().parent)) as shell:
        shell.environment |= {"LC_ALL": "C.UTF-8", "ANSIBLE_PIPELINING": "1"}
        for name in ("HOME", "REMOTE_TMP", "ASYNC_DIR"):
            shell.environment[f"ANSIBLE_{name}"] = str(tmp_path / "ansible" / name.lower())
        # Through the shell, which gives the inventory and the guide the same free ports.
        inventory = (ROOT / "examples/deploy/inventory.yml").read_text()
        shell.output(f"printf %s {shlex.quote(inventory)} > inventory.yml")
        yield shell


def changes(output):
    """The number of changed tasks of each host, from the recap."""
    return {host: int(n) for host, n in re.findall(r"(?m)^(\S+) +: ok=\d+ +changed=(\d+)", output)}


def test_the_second_run_changes_nothing_and_only_the_accepted_file_is_signed(shell, tmp_path):
    undecided = shell.run(PLAY)
    assert (undecided.returncode, "pass -e hive_digest" in undecided.stdout) == (2, True)
    for org in ORGS:
        shell.output(f"hive org entry {org} --home {org}-1/node > {org}.entry")
    shell.output(next(step.code for step in steps(PRODUCTION) if "<<END" in step.code))
    digest = re.search(r"digest (\S+)", shell.run(f"{APPLY} acme-1/node").stdout)[1]
    play = f"{PLAY} -e hive_digest={digest}"

    policy = tmp_path / "federation/healthcare.toml"
    reviewed = policy.read_text()
    policy.write_text(f"{reviewed}# edited after the review\n")
    tampered = shell.run(play)
    assert (tampered.returncode, "nothing was signed" in tampered.stdout) == (2, True)
    assert not list(tmp_path.glob("*/secrets"))
    policy.write_text(reviewed)

    first = shell.output(f"{play} -vvv")
    assert (len(changes(first)), all(changes(first).values())) == (7, True)
    for org in ORGS:
        shell.output(f"{APPLY} {org}-1/node")  # exit code 0: everything holds
    secrets = [path.read_text().strip() for path in tmp_path.glob("*/secrets/*")]
    assert (len(secrets), [secret for secret in secrets if secret in first]) == (5, [])

    assert changes(shell.output(play)) == dict.fromkeys(changes(first), 0)
