"""Assigns tests, or single cases of them, to the tiers `integration` and `release`."""

import json
from pathlib import Path

import pytest

COSTLY_FILE = Path(__file__).with_name("costly.json")
COSTLY = json.loads(COSTLY_FILE.read_text("utf-8"))
"""By file, the tests that `assign_tiers.py` has moved to `integration`."""

RELEASE_FILE = Path(__file__).with_name("release.json")
RELEASE = json.loads(RELEASE_FILE.read_text("utf-8"))
"""By file, the tests that `assign_release.py` has moved to `release`."""

RELEASE_CASES = {
    "test_a_dead_worker_is_reported_once_and_the_others_continue": ["fall-DaskPool"],
    "test_a_federation_returns_after_every_record_has_expired": ["1", "2"],
    "test_a_home_of_a_release_moves": [
        "dcc2cc0",
        "7acadb5",
        "a1652421",
        "10863273",
        "40568a65",
        "a83ebb2f",
        "ce3a4c55",
        "e6d2c3bb",
        "fac83305",
        "a7b40134",
        "99734f41",
        "ac375b3a3",
    ],
    "test_a_lookup_finds_the_true_k_nearest_within_its_latency_bound": ["0-", "5-"],
    "test_a_mutant_is_caught": [
        "departures-",
        "life-cycle-away seconds=8640000",
        "backups_confirm",
        "covers no void record",
        "keeps no sealed write",
        "certifies despite",
    ],
    "test_a_namespace_that_nobody_in_a_cell_wants_does_not_enter_it": ["twin"],
    "test_a_restricted_namespace_is_found_within_its_set_and_named_nowhere_else": [
        "eu-commons-",
        "ap-",
        "us-",
    ],
    "test_a_wrong_clock_loses_nothing_and_the_node_works_again": ["acme-2-730"],
    "test_an_exact_page_depends_only_on_the_visible_memories": ["shortlisted"],
    "test_answers_reveal_no_more_than_was_charged": ["public labels", "threshold"],
    "test_every_key_keeps_its_value_when_its_coordination": ["moves"],
    "test_example_runs_and_cleans_up": [
        "shared_tasks",
        "share_over_mcp",
        "disputed_finding",
        "private_statistics",
    ],
    "test_four_sybils_to_each_honest_node_withhold_nothing_for_long": ["covert flash"],
    "test_no_version_revives_when_the_table_is_lost": ["True"],
    "test_offsets_and_key_prefixes_follow_additions_and_forgets": ["shortlisted"],
    "test_page_runs": ["sizes"],
    "test_random_edits_give_the_same_memories_as_with_the_whole_log": ["1"],
    "test_released_adapters_work_with_the_current_node": [
        "7acadb5",
        "a1652421",
        "10863273",
        "40568a65",
        "a83ebb2f",
        "ce3a4c55",
        "e6d2c3bb",
        "fac83305",
        "a7b40134",
        "99734f41",
        "ac375b3a3",
    ],
    "test_similar_meanings_are_close": ["multilingual"],
    "test_sybils_around_a_key_block_under_one_percent_of_reads": ["150-"],
    "test_the_adapters_read_and_delete_the_items_of_a_release": [
        "7acadb5",
        "a1652421",
        "10863273",
        "40568a65",
        "a83ebb2f",
        "ce3a4c55",
        "e6d2c3bb",
        "fac83305",
        "a7b40134",
        "99734f41",
        "ac375b3a3",
    ],
    "test_the_founder_administers_the_federation_after_a_start_with_a_wrong_clock": ["60"],
}
"""By test, how the ids of its costly cases begin. Its other cases stay in every run of CI."""


def is_costly(test_id):
    path, _, name = test_id.partition("::")
    listed = COSTLY.get(path, ())
    return name in listed or name.partition("[")[0] in listed


def is_release_test(test_id):
    path, _, name = test_id.partition("::")
    return name in RELEASE.get(path, ()) or is_release_case(name)


def is_release_case(name):
    test, _, case = name.partition("[")
    return case.startswith(tuple(RELEASE_CASES.get(test, ())))


def first_by_default(count, cases):
    """Parameters of which only the first `count` are in the default tier."""
    return [
        pytest.param(case, marks=[pytest.mark.integration] if number >= count else [])
        for number, case in enumerate(cases)
    ]
