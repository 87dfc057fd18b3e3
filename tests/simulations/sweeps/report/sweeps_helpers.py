"""Helpers for the tests of sweeps."""

import csv
import json
from pathlib import Path
from xml.etree import ElementTree

from simulations.engine.measurements import Measurements, WriteResult
from simulations.sweeps.report.document import report

SECOND = 1_000_000


def row(seed, *writes, faults=(), settings=None, **more):
    measured = Measurements(duration_us=10 * SECOND, writes=writes, faults=faults)
    return {
        "scenario": "mine",
        "settings": settings or {},
        "seed": seed,
        "turn": 0,
        "digest": "d",
        "violations": [],
        "event_count": 1,
        "virtual_us": 10 * SECOND,
        "converged_us": None,
        "cpu_s": 1,
        "traffic": {},
        "measurements": measured.to_plain(),
        **more,
    }


def delivered(ms, at_s=0):
    return WriteResult(at_s * SECOND, delivery_us=ms * 1_000)


def refused(at_s=0):
    return WriteResult(at_s * SECOND, refusal="stale")


def reported(folder, *rows):
    (folder / "sweep.jsonl").write_text("".join(json.dumps(each) + "\n" for each in rows))
    made = report(folder)
    made.write(folder)
    return made


def lines_of(path):
    return list(csv.DictReader(Path(path).read_text().splitlines()))


def plot(folder, name):
    return ElementTree.parse(folder / "report-plots" / f"{name}.svg").getroot()


def texts_of(svg):
    return {each.text for each in svg.iterfind(".//{*}text")}
