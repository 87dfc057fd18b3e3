"""Reads the commands in a remedy, and checks `MANUAL_REMEDIES` against the findings of each test.

This is a pytest plugin. It sees the findings that the test's own process builds.
"""

import re

import pytest

from docs.manual_remedies import MANUAL_REMEDIES
from hive.node.reporting.findings import Code

MANUAL_LABELS = {code.label for codes in MANUAL_REMEDIES.values() for code in codes}
INSPECTIONS = (
    "hive doctor",
    "hive governance status",
    "hive list",
    "hive log",
    "hive outbox list",
    "hive peers",
    "hive policy show",
    "hive status",
)
"""These commands change nothing, so they fix nothing."""


def commands_in(remedy):
    return re.findall(r"`(hive [^`]+)`", remedy)


def fixes_in(remedy):
    """The commands in a remedy that change something."""
    return [command for command in commands_in(remedy) if not command.startswith(INSPECTIONS)]


def is_wrongly_manual(finding):
    return finding["code"] in MANUAL_LABELS and bool(fixes_in(finding["remedy"]))


@pytest.fixture(scope="session")
def wrongly_manual_findings():
    """Collects them, because a node would catch an exception and log it."""
    found = []
    build = Code.finding

    def build_and_check(*arguments, **options):
        finding = build(*arguments, **options)
        if is_wrongly_manual(finding):
            found.append(finding)
        return finding

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Code, "finding", build_and_check)
        yield found


@pytest.fixture(autouse=True)
def manual_remedies_name_no_fix(wrongly_manual_findings):
    yield
    remedies = {finding["code"]: finding["remedy"] for finding in wrongly_manual_findings}
    wrongly_manual_findings.clear()
    assert not remedies, "remove these from MANUAL_REMEDIES, and run their commands in a test"
