"""Demo step: workers of three organisations share tasks while their orderer is killed."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Final

from hive.testbed.federation import Federation
from hive.testbed.task_sharing import NAMESPACE, coordinate, orderer, work

from .stage import PATIENCE_S, Stage, require

TASK_COUNT: Final = 300


def play(stage: Stage, federation: Federation) -> None:
    stage.act(10, "tasks", f"Three organisations share {TASK_COUNT} tasks, and complete each once")
    with stage.busy("approving the policy"):
        coordinate(federation, PATIENCE_S)
    stage.good(f"{NAMESPACE} is coordinated: a claim or a condition there has one winner")
    tasks, workers = [f"task/{number}" for number in range(TASK_COUNT)], federation.writers
    done: dict[str, list[str]] = {each.name: [] for each in workers}
    with stage.busy("each worker tries every task"), ThreadPoolExecutor() as pool:
        running = [pool.submit(work, x, tasks, done[x.name], PATIENCE_S) for x in workers]
        try:
            federation.wait(
                lambda _: sum(map(len, done.values())) >= TASK_COUNT // 3,
                workers[:1],
                "to complete a third of the tasks",
                PATIENCE_S,
            )
            (killed := orderer(federation)).kill()
            for each in running:
                each.result()
        except BaseException:  # also Ctrl-C: the workers end when their nodes do
            federation.stop()
            raise
    survivor = next(each for each in workers if each is not killed)
    stage.good(f"{killed.name} ordered the claims and was killed; another node took over")
    results = {task: survivor.call("get", key=task, namespace=NAMESPACE)["text"] for task in tasks}
    wins = [(task, name) for name, own in done.items() for task in own]
    repeated = len(wins) - len(set(wins) & set(results.items()))
    stage.figure("tasks completed twice", repeated)
    require(not repeated, f"{repeated} tasks were completed twice")
    shares = ", ".join(f"{list(results.values()).count(name)} by {name}" for name in done)
    stage.good(f"each task has one result: {shares}")
    with stage.busy(f"restarting {killed.name}"):
        federation.start([killed])
