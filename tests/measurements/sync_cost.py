"""Measures the CPU time of a first import and of later syncs, in the command and its node.

python -m tests.measurements.sync_cost TEXTS_ONE_A_LINE [ROW_COUNT]
"""

import csv
import os
import subprocess
import sys
import tempfile
from contextlib import chdir
from itertools import islice
from pathlib import Path


def hive(*words):
    command = ["hive", *words, "--home", "home"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def cpu_s():
    fields = Path(f"/proc/{int(Path('home/node.pid').read_text())}/stat").read_text().split()
    return sum(os.times()[2:4]), sum(map(int, fields[13:15])) / os.sysconf("SC_CLK_TCK")


def sync(title, rows):
    with open("rows.csv", "w", newline="") as file:
        csv.writer(file).writerows([("id", "text"), *rows])
    before = cpu_s()
    said = hive("import", "rows.csv", "--sync")
    command_s, node_s = (end - start for start, end in zip(before, cpu_s(), strict=True))
    print(f"{title}: command {command_s:.1f} s, node {node_s:.1f} s; {said}", flush=True)


def main(path, count="100000"):
    with open(path) as file:
        rows = [
            (f"r{number}", line.strip()) for number, line in enumerate(islice(file, int(count)))
        ]
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        hive("init", "--listen", "127.0.0.1:0")
        hive("up", "--detach")
        try:
            sync("first", rows)
            hive("recall", "wait for the index")
            rows[::100] = [(id, f"{text} Revised.") for id, text in rows[::100]]
            sync("1% changed", rows)
            sync("unchanged", rows)
        finally:
            hive("down")


if __name__ == "__main__":
    main(*sys.argv[1:])
