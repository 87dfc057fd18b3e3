from hive.node.workloads.shared_issuers import open_rule_warnings
from hive.node.workloads.verification import subject_of
from tests.node.workloads.helpers import GITHUB, rule


def test_the_manuals_rule_makes_one_agent_for_each_repository():
    found = rule(GITHUB, "*", ["repository_owner_id=11"], subject_claim="repository")
    tokens = [
        {"sub": f"repo:{repository}:{context}", "repository": repository}
        for repository in ("acme/app", "acme/api")
        for context in ("ref:refs/heads/main", "environment:production", "pull_request")
    ]
    assert len({found.agent_name(subject_of(found, claims)) for claims in tokens}) == 2
    assert not open_rule_warnings(found)
