"""Claim conditions, scopes and key sources, against loopback issuers and key files."""

import json

import jwt
import pytest

from hive import ConfigError
from hive.node.workloads.claims import unmet_claim
from hive.node.workloads.messages import AgentCapReached, WorkloadReply
from hive.node.workloads.rules import ALGORITHMS, Rule
from tests.node.workloads.helpers import GOOGLE, rule
from tests.node.workloads.oidc_issuer import running_issuer
from tests.support.node.server_world import bearer, serving


@pytest.fixture
def issuer():
    with running_issuer() as found:
        yield found


def status(served, token):
    return served.http.post("/v1/destination", headers=bearer(token)).status_code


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
