"""Runs `hive verify` on a file."""

import json

from click.testing import CliRunner

from cli.main import main


def verified_by_hive(file, root):
    """The exit code, and the result in the form of `expected.json`."""
    done = CliRunner().invoke(main, ["verify", str(file), "--root", root, "--json"])
    report = json.loads(done.stdout or "{}")
    if "is_valid" not in report:
        return done.exit_code, {
            "is_malformed": done.exit_code == 1 and done.stderr.startswith("error: ")
        }
    if "deltas" not in report:
        return done.exit_code, {key: report[key] for key in ("is_valid", "is_complete")}
    return done.exit_code, {
        "is_valid": report["is_valid"],
        "gap_count": report["gap_count"],
        "records": sorted(each["reason"] for each in report["refused_records"]),
        "deltas": [
            x["reason" if x["verdict"] == "refused" else "verdict"] for x in report["deltas"]
        ],
    }
