"""What was said while hive was off is never captured."""

import time
from datetime import UTC, datetime

import pytest

from hive.node import clocks
from hive.node.projects.off_periods import OffSwitch, said_while_off
from hive.node.projects.repositories import repository_of
from tests.cli.mcp.test_capture import claude, codex, gemini, saved


class Conversation:
    """Its texts name the project, because an excluded text stays out of every project."""

    def __init__(self, project, session):
        self.project = project
        self.session = session
        self.records = [] if session is claude else session()[:1]

    def say(self, word, later_s=0):
        at = datetime.fromtimestamp(clocks.read().wall_us / 1e6 + later_s, UTC)
        at = at.replace(microsecond=max(at.microsecond, 1_000))  # not a whole second
        record = self.session(f"{word} in {self.project.name}")[-1]
        self.records.append(record | {"id": word, "timestamp": at.isoformat()})

    def switch(self, is_off):
        time.sleep(0.003)  # times are in ms
        found = repository_of(str(self.project.folder)).as_argument()
        self.project.client.call("project_switch", repository=found, is_off=is_off)

    def end(self, *options, file="talk.jsonl"):
        """The first word of each captured message."""
        project = self.project
        path = saved(project.folder / file, self.records)
        project.type("mcp", "hook", f"--project={project.folder}", f"--transcript={path}", *options)
        texts = (found["text"] for found in project.client.memories(prefix="home/conversations"))
        return {text.split()[0] for text in texts if text.endswith(project.name)}


def interrupted(project, session):
    talk = Conversation(project, session)
    talk.say("before")
    talk.switch(is_off=True)
    talk.say("secret")
    talk.switch(is_off=True)
    talk.switch(is_off=False)
    talk.say("after")
    return talk


@pytest.mark.parametrize("session", [claude, codex, gemini])
def test_a_period_without_any_hook_is_left_out(project, session):
    assert interrupted(project, session).end() == {"before", "after"}


def test_a_conversation_that_ended_while_off_stays_out_whatever_its_times(project):
    talk = Conversation(project, claude)
    talk.switch(is_off=True)
    talk.say("secret", later_s=-3_600)
    assert not talk.end()
    talk.switch(is_off=False)
    talk.say("resumed")
    assert talk.end(file="fork.jsonl") == {"resumed"}


def test_a_repeated_capture_leaves_the_period_out(project):
    assert not interrupted(project, claude).end("--agent=tardy")
    project.client.agent_issue(name="tardy")
    talk = Conversation(project, claude)
    talk.say("next")
    assert talk.end(file="next.jsonl") == {"before", "after", "next"}


def test_a_fork_does_not_capture_it_under_new_times(project):
    interrupted(project, codex)
    fork = Conversation(project, codex)
    fork.say("secret")
    fork.records[0]["timestamp"] = fork.records[1]["timestamp"]
    fork.records[0]["payload"]["forked_from_id"] = "s0"
    fork.say("new", later_s=5)
    assert fork.end() == {"new"}


def test_the_period_outlasts_a_change_of_origin(project):
    config = project.folder / ".git/config"
    config.write_text('[remote "origin"]\nurl = https://example.org/first/audit')
    talk = interrupted(project, claude)
    config.write_text('[remote "origin"]\nurl = https://example.org/second/audit')
    assert talk.end() == {"before", "after"}


def test_an_unknown_or_rounded_time_counts_if_it_may_be_in_a_period():
    switch = OffSwitch().turned_off("clone", 5_500).turned_on(7_500)
    times = [0, 4_001, 0, 5_000, 0, 7_501, 0]
    assert said_while_off(switch, times, 9_000) == [False, False, True, True, True, False, False]
    assert said_while_off(switch, [0], 9_000) == [True]
    assert said_while_off(OffSwitch(), [0], 9_000) == [False]


def test_the_periods_are_bounded_and_none_is_forgotten():
    switch = OffSwitch(is_off=True).turned_on(5)  # release 0.6 recorded no start
    for start in range(10, 3_000, 10):
        switch = switch.turned_off("clone", start).turned_on(start + 5)
    assert len(switch.off_periods) == 256
    assert all(switch.was_off(start, start) for start in range(0, 3_000, 10))
    assert not switch.was_off(2_985, 2_989)
