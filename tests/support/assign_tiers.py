"""Moves costly tests from the default tier to `integration`, by the times that a run has recorded.

Usage: python -m tests.support.assign_tiers .ci/cpu-times/*.tsv

A listed test stays listed while it exists. The first test that uses a shared fixture pays for it,
so a test that is cheap in `integration` could be costly again in the default tier. To measure a
test afresh, delete it from the list.
"""

import json
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

from tests.support.tiers import COSTLY_FILE, is_costly

COST_S_MAX = 0.15
LAST_COST_S_MAX = 1.0
"""The limit for the last test of a file, so that the file's feature stays in the default tier."""
MAIN_SCENARIOS = (
    "test_page_runs[README]",
    "test_page_runs[two-organisations]",
    "test_example_runs_and_cleans_up[knowledge_graph]",
    "test_home_opens_whole_and_keeps_its_identity[644a0f9bd-acme]",
    "test_recall_merges_filters_and_stores_nothing",
    "test_what_was_acknowledged_is_there_after_kill_9",
    "test_generated_pages_are_current",
    # Without these, the default tier would never call some operation or command.
    "test_a_benchmark_size_that_is_too_small_is_refused_before_it_runs",
    "test_a_file_is_printed_edited_accepted_and_applied",
    "test_a_key_backup_covers_derived_agents_that_are_issued_after_it",
    "test_a_large_contradiction_is_marked_as_truncated",
    "test_a_memory_is_updated_listed_and_forgotten_by_filter",
    "test_a_terminal_asks_once_and_revokes_the_chosen_member",
    "test_a_voter_keeps_voting_through_key_rotations",
    "test_aliases_merges_and_splits",
    "test_an_export_warns_of_a_damaged_link[subject export Schmidt -o -]",
    "test_an_older_backup_revives_a_retired_namespace_only_in_another_home",
    "test_bad_charters_change_nothing",
    "test_claims_are_taken_listed_and_released_in_the_lean_profile",
    "test_commands_routes_and_tools_return_the_released_json_keys[10863273]",
    "test_every_read_of_healthcare_needs_the_assertion",
    "test_offline_ceremonies_work_in_a_federation_started_with_init",
    "test_offline_holders_approve_with_a_keyring_or_a_signature_file",
    "test_replaced_withdrawn_damaged_and_edited_invites",
    "test_settings_convert_and_are_not_loosened_by_accident",
    "test_status_metrics_and_peers_work_without_a_running_node",
    "test_the_commands_work_with_no_node_running",
    "test_the_issuer_renews_unattended_until_the_organisation_expires",
    "test_tokens_are_created_listed_and_revoked",
    "test_what_cannot_be_erased_is_reported_and_keeps_the_certificate_incomplete",
)
"""These stay in the default tier at any cost."""


def read_costs(paths):
    """CPU seconds by test id, from files that `--cpu-times` wrote."""
    lines = [line for path in paths for line in Path(path).read_text("utf-8").splitlines()]
    return {test: float(seconds) for seconds, test in (line.split("\t", 1) for line in lines)}


def collect(marks):
    """The names of the tests that match a mark expression, by file."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", "-m", marks]
    names = defaultdict(list)
    for line in subprocess.check_output(command, text=True).splitlines():
        path, separator, name = line.partition("::")
        if separator:
            names[path].append(name)
    return names


def too_costly(costs):
    """The tests to move, given the cost of each default test of one file."""
    moved = {name for name, cost_s in costs.items() if cost_s > COST_S_MAX} - {*MAIN_SCENARIOS}
    if moved and moved == costs.keys() and min(costs.values()) <= LAST_COST_S_MAX:
        moved.remove(min(costs, key=costs.get))
    return moved


def entries(costly, names):
    """The list for one file. A function's name stands for all its cases."""
    with_cheap_case = {name.partition("[")[0] for name in names if name not in costly}
    functions = {name: name.partition("[")[0] for name in costly}
    return sorted(
        {name if function in with_cheap_case else function for name, function in functions.items()}
    )


def main(paths):
    costs = read_costs(paths)
    default = collect("not slow and not release and not integration")
    listed = {}
    for path, names in collect("not slow and not release").items():
        costly = {name for name in names if is_costly(f"{path}::{name}")} - {*MAIN_SCENARIOS}
        costly |= too_costly({name: costs.get(f"{path}::{name}", 0) for name in default[path]})
        if costly:
            listed[path] = entries(costly, names)
    COSTLY_FILE.write_text(json.dumps(listed, indent=1, sort_keys=True) + "\n", "utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
