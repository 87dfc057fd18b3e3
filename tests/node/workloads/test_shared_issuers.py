from types import SimpleNamespace

import pytest

from hive.node.workloads.shared_issuers import open_rule_warnings
from tests.node.workloads.helpers import GOOGLE, rule


def test_only_rules_that_admit_other_customers_get_a_warning():
    for each in (rule(), rule(claims=["email_verified=true", "hd=*"]), rule(GITHUB, "repo:acme*")):
        assert open_rule_warnings(each)
    for each in (rule(claims=["hd=a"]), rule(GITHUB, "repo:acme/*"), rule("https://a.example")):
        assert not open_rule_warnings(each)


GITHUB = "https://token.actions.githubusercontent.com"
ENTRA = "https://login.microsoftonline.com/{}/v2.0"


@pytest.mark.parametrize(
    ("url", "subject", "claims", "is_open"),
    [
        (GITHUB, "environment=production", [], True),
        (GITHUB, "ref=refs/heads/*", [], True),
        (GITHUB, "job_workflow_ref=acme/*", [], True),
        (GITHUB, "sub=*@acme", [], True),
        (GITHUB, "sub=repo:acme/*", [], False),
        (GITHUB, "repository=acme/*", [], False),
        (GITHUB, "environment=production", ["repository_owner_id=11"], False),
        ("https://gitlab.com", "ref=main", [], True),
        (GOOGLE, "email=*@developer.gserviceaccount.com", [], True),
        (GOOGLE, "email=*@gcp-sa-pubsub.iam.gserviceaccount.com", [], True),
        (GOOGLE, "sub=*", ["email=*@acme.example", "email=*@GMail.com"], True),
        (GOOGLE, "sub=*", ["azp=12-ab.apps.googleusercontent.com"], True),
        (GOOGLE, "name=Ann", [], True),
        (GOOGLE, "email=ann@gmail.com", [], False),
        (GOOGLE, "email=*@acme-prod.iam.gserviceaccount.com", [], False),
        (ENTRA.format("1234"), "preferred_username=*@acme.example", [], True),
        (ENTRA.format("1234"), "sub=*", ["scp=use"], False),
        (ENTRA.format("9188040d-6c67-4c5b-b112-36a304b66dad"), "sub=*", ["scp=use"], True),
    ],
)
def test_a_rule_warns_unless_a_claim_that_the_issuer_controls_names_one_owner(
    url, subject, claims, is_open
):
    claim, _, pattern = subject.partition("=")
    rule = SimpleNamespace(
        name="r", issuer=url, subject_claim=claim, subject=pattern, claims=claims
    )
    assert bool(open_rule_warnings(rule)) == is_open
