"""Claim conditions, scopes and key sources, against loopback issuers and key files."""

import json
from types import SimpleNamespace

import jwt
import pytest

from hive import ConfigError
from hive.node.workloads.claims import unmet_claim
from hive.node.workloads.messages import AgentCapReached, WorkloadReply
from hive.node.workloads.rules import ALGORITHMS, Rule, with_options
from hive.node.workloads.shared_issuers import open_rule_warnings
from tests.node.workloads.oidc_issuer import running_issuer
from tests.support.node.server_world import bearer, serving

GOOGLE, GITHUB = "https://accounts.google.com", "https://token.actions.githubusercontent.com"


@pytest.fixture
def issuer():
    with running_issuer() as found:
        yield found


def status(served, token):
    return served.http.post("/v1/destination", headers=bearer(token)).status_code


def rule(issuer=GOOGLE, subject="*", claims=(), subject_claim="sub"):
    plain = Rule("r", issuer, ("hive",), subject, "r-*", (), 1, "", "", ALGORITHMS, False)
    return with_options(plain, claims, subject_claim, ())


@pytest.mark.parametrize(
    ("conditions", "claims", "unmet"),
    [
        (["hd=a", "hd=b"], {"hd": "b"}, None),
        (["hd=a", "roles=x"], {"hd": "a", "roles": ["xy", {}]}, "roles"),
        (["scp=b", "id=7", "ok=true"], {"scp": "a b", "id": 7, "ok": True}, None),
        (["name=b"], {"name": "a b"}, "name"),
        (["k.io.roles=x"], {"k.io": {"roles": ["w", "x"]}}, None),
        (["email=*@a.example"], {"email": "x@a.example.org"}, "email"),
        (["email=*@a.example"], {"email": "x@a.example", "email_verified": False}, "email"),
    ],
)
def test_claim_conditions(conditions, claims, unmet):
    assert unmet_claim(conditions, claims) == unmet


def test_only_rules_that_admit_other_customers_get_a_warning():
    for each in (rule(), rule(claims=["email_verified=true", "hd=*"]), rule(GITHUB, "repo:acme*")):
        assert open_rule_warnings(each)
    for each in (rule(claims=["hd=a"]), rule(GITHUB, "repo:acme/*"), rule("https://a.example")):
        assert not open_rule_warnings(each)


def test_a_node_that_ignores_conditions_has_no_algorithm_to_verify_with():
    assert rule().algorithms == ALGORITHMS
    for each in (rule(claims=["hd=a"]), rule(subject_claim="email")):
        Rule.SHAPE.check(each.to_plain())
        assert not set(each.algorithms) & set(jwt.algorithms.get_default_algorithms())


@pytest.mark.parametrize("claims", [["hd"], ["hd="], ["=a"], ["a=**"], ["a=\0"], ["a=b"] * 16])
def test_bad_conditions_are_refused(claims):
    with pytest.raises(ConfigError):
        rule(claims=claims)


def test_a_full_rule_is_recognised_by_its_code():
    error = WorkloadReply(True, b"", (), "agent_cap: any words", "", False, b"", b"").error()
    assert (type(error), str(error)) == (AgentCapReached, "any words")


def test_a_claim_keeps_other_customers_of_an_issuer_out(served, issuer, tmp_path):
    (keys := tmp_path / "keys.json").write_text(json.dumps(issuer.jwks()))
    given = issuer.rule("google", issuer=GOOGLE, keys=str(keys), subject="*")
    assert "admits outsiders" in served.operator.workload_add(**given)["warnings"][0]
    assert status(served, outsider := issuer.token("1", iss=GOOGLE)) == 200
    served.operator.workload_remove(name="google")
    served.operator.workload_add(**given, claims=["hd=acme.example"])
    assert status(served, outsider) == 401
    claims = {"hd": "acme.example", "groups": [f"{n:036}" for n in range(400)]}
    assert status(served, issuer.token("2", iss="accounts.google.com", **claims)) == 200


def test_a_revoked_account_does_not_return_under_another_subject_claim(served, issuer):
    served.operator.workload_add(**issuer.rule("mail", subject="*@a.org", subject_claim="email"))
    assert status(served, issuer.token("job:1")) == 401
    assert status(served, token := issuer.token("job:1", email="ann@a.org")) == 200
    served.operator.revoke(name="mail-ann")
    served.operator.workload_remove(name="mail")
    served.operator.workload_add(**issuer.rule("numbered"))
    assert status(served, token) == 403


def test_key_redirects_are_followed_within_a_limit(served, issuer):
    issuer.redirects = {"/moved": "/keys", "/loop": "/loop", "/ftp": "ftp" + issuer.url[4:]}
    for path, reason in (("/loop", "HTTP 307"), ("/ftp", "not https")):
        with pytest.raises(ConfigError, match=reason):
            served.operator.workload_add(**issuer.rule("moved", keys=issuer.url + path))
    moved = issuer.rule("moved", keys=issuer.url + "/moved")
    assert served.operator.workload_add(**moved)["key_count"] == 1


def test_hosts_are_sent_to_the_issuer_with_a_login_page(issuer, tmp_path):
    path = "/.well-known/oauth-protected-resource/mcp"
    with serving(tmp_path / "home") as served, running_issuer() as login:
        login.discovery["authorization_endpoint"] = login.url + "/authorize"
        served.operator.workload_add(**issuer.rule("ci"))
        served.operator.workload_add(**login.rule("people"))
        assert served.http.get(path).json()["authorization_servers"] == [login.url, issuer.url]
        served.operator.workload_add(**login.rule("hosts", scopes=["a", "b"]))
        found = served.http.get(path).json()
        assert found["authorization_servers"] == [login.url]
        assert found["scopes_supported"] == ["a", "b"]
        refused = served.http.post("/mcp", json={}, headers={"Authorization": ""})
        assert 'scope="a b"' in refused.headers["www-authenticate"]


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
