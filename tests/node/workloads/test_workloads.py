"""Signing in with a JWT on one node: rules, bad tokens, key rotation and OAuth discovery."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.algorithms import RSAAlgorithm

from hive import ConfigError, NotPermitted, StateError, connect
from hive.node.home import require_agent_name
from hive.node.workloads import enrolment, key_sets, service
from hive.node.workloads.key_sets import parse_keys
from hive.node.workloads.rules import Rule
from hive.protocol.limits.token_bucket import TokenBuckets
from tests.node.workloads.oidc_issuer import ACTIONS, Issuer, now_s, running_issuer
from tests.support.node.node_world import eventually
from tests.support.node.server_world import bearer, serving


@pytest.fixture
def issuer(monkeypatch):
    monkeypatch.setattr(key_sets, "WAIT_S", 60)  # a busy machine is not an outage
    with running_issuer() as found:
        yield found


@pytest.fixture
def uncached(monkeypatch):
    """Disables the token cache and the delay between key fetches."""
    monkeypatch.setattr(service, "CACHED_MS_MAX", 0)
    monkeypatch.setattr(key_sets, "RETRY_MS", 0)


def sign_in(served, token):
    return served.http.post("/v1/destination", headers=bearer(token))


def agent_names(served, prefix=""):
    return [each["name"] for each in served.operator.agents(prefix=prefix)["agents"]]


def test_the_first_jwt_creates_an_agent_with_the_rights_of_its_rule(served, issuer):
    served.operator.workload_add(**issuer.rule("ci"))
    with ThreadPoolExecutor(4) as pool:
        answers = list(pool.map(lambda _: sign_in(served, issuer.token("job:build")), range(4)))
    assert len({each.json()["author"] for each in answers}) == 1
    with connect(served.url, token=lambda: issuer.token("job:build")) as client:
        id = client.remember("the build is green")["id"]
        assert client.capabilities()["grants"] == [{"prefix": "home/ci-build", "actions": ACTIONS}]
        assert client.recall("build")["hits"][0]["author_name"] == "ci-build"
    with connect(served.url, token=issuer.token("job:deploy")) as other:
        assert other.recall("build")["hits"] == []
    assert served.operator.show(id=id)["namespace"] == "home/ci-build"
    assert agent_names(served, "ci-") == ["ci-build", "ci-deploy"]


def test_a_bad_jwt_is_refused_with_its_reason_and_creates_nothing(served, issuer):
    """Threat (unauthenticated sender): A forged or misdirected JWT.
    Defence: Issuer, audience, dates and asymmetric algorithms are pinned; keys come only from the
    rule.
    """
    served.operator.workload_add(**issuer.rule("bad", algorithms=["ES256", "RS256"]))
    token, stranger = issuer.token, ec.generate_private_key(ec.SECP256R1())
    head, _, signature = token("job:a").split(".")
    before, requests = agent_names(served), issuer.requests
    for bad, reason in [
        (token("job:a", aud="other"), "audience 'other'"),
        (token("job:a", aud=None), "audience None"),
        (token("job:a", aud="hive-2"), "audience"),
        (token("job:a", iss=issuer.url + "/"), "issuer"),
        (token("user:a"), "subject 'user:a'"),
        (token("job:"), "subject"),
        (token(["job:a"]), "no valid subject"),
        (token("job:\x1b[2J"), "no valid subject"),
        (token("job:a", exp=now_s() - 1), "expired"),
        (token("job:a", exp=None), "missing or invalid date"),
        (token("job:a", exp=float("nan")), "missing or invalid date"),
        (token("job:a", exp="tomorrow"), "missing or invalid date"),
        (token("job:a", nbf=now_s() + 3_000), "not valid before"),
        (token("job:a", iat=now_s() + 3_000), "not valid before"),
        (token("job:a", algorithm="none"), "algorithm 'none'"),
        (token("job:a", key="s" * 32, algorithm="HS256"), "algorithm 'HS256'"),
        (token("job:a", ec.generate_private_key(ec.SECP384R1()), "ES384"), "algorithm 'ES384'"),
        (token("job:a", rsa.generate_private_key(65_537, 2_048), "RS256"), "invalid signature"),
        (token("job:a", key=stranger), "invalid signature"),
        (token("job:a", stranger, headers={"jku": f"{issuer.url}/keys"}), "invalid signature"),
        (".".join((head, token("job:b").split(".")[1], signature)), "invalid signature"),
        (token("job:a", padding="x" * 19_000), "longer than 24576"),
        ("a.b.c", "malformed"),
    ]:
        response = sign_in(served, bad)
        assert (response.status_code, response.json()["code"]) == (401, "Unauthenticated")
        assert reason in response.json()["detail"]
    assert (agent_names(served), issuer.requests) == (before, requests)


def test_tokens_survive_a_key_rotation_until_their_key_is_withdrawn(
    served, issuer, uncached, monkeypatch
):
    served.operator.workload_add(**issuer.rule("rotating"))
    old_key, old = issuer.key_id, issuer.token("job:a")
    issuer.rotate()
    assert [sign_in(served, each).status_code for each in (old, issuer.token("job:a"))] == [200] * 2
    del issuer.keys[old_key]
    monkeypatch.setattr(key_sets, "REFRESH_MS", 0)
    eventually(lambda: "unknown key" in sign_in(served, old).text, "the old key is dropped")


def test_unknown_keys_do_not_flood_the_key_server(served, issuer, monkeypatch):
    monkeypatch.setattr(key_sets, "RETRY_MS", 3_600_000)
    served.operator.workload_add(**issuer.rule("quiet"))
    requests = issuer.requests
    for number in range(5):
        response = sign_in(served, issuer.token("job:a", headers={"kid": str(number)}))
        assert "unknown key" in response.text
    assert issuer.requests == requests


def test_cached_keys_survive_a_key_server_outage_and_a_restart(
    issuer, uncached, monkeypatch, tmp_path
):
    with serving(tmp_path / "home") as served:
        served.operator.workload_add(**issuer.rule("ci"))
        known = issuer.token("job:known")
        assert sign_in(served, known).status_code == 200
    issuer.is_down = True
    issuer.rotate()
    monkeypatch.setattr(key_sets, "REFRESH_MS", 0)
    with serving(tmp_path / "home") as served:
        response = sign_in(served, issuer.token("job:new"))
        assert (response.status_code, "unavailable" in response.text) == (503, True)
        assert sign_in(served, known).status_code == 200
        assert agent_names(served, "ci-") == ["ci-known"]
        assert served.operator.workload_list()["rules"][0]["key_error"]
        monkeypatch.setattr(key_sets, "STALE_MS_MAX", 0)
        assert sign_in(served, known).status_code == 503


def test_a_silent_key_server_delays_only_unknown_keys(served, issuer, uncached, monkeypatch):
    served.operator.workload_add(**issuer.rule("silent"))
    known = issuer.token("job:known")
    issuer.rotate()
    issuer.is_responsive.clear()
    monkeypatch.setattr(key_sets, "WAIT_S", 0.05)
    assert sign_in(served, issuer.token("job:new")).status_code == 503
    assert sign_in(served, known).status_code == 200
    issuer.is_responsive.set()
    eventually(lambda: sign_in(served, issuer.token("job:new")).is_success, "the new key arrives")


def test_a_flood_of_subjects_stops_at_the_rate_limit_and_the_cap(served, issuer, monkeypatch):
    """Threat (malicious author): Minting workload agents, or returning after a revocation.
    Defence: A cap and a rate for each rule; a subject always maps to the same identity.
    """
    served.operator.workload_add(**issuer.rule("flood", max_agents=3))
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda n: sign_in(served, issuer.token(f"job:{n}")), range(24)))
    assert sorted(each.status_code for each in answers) == [200] * 3 + [403] * 21
    assert all("--max-agents" in each.text for each in answers if each.status_code == 403)
    one_an_hour = TokenBuckets(1, 3_600 * 10**6, enrolment.RULE_COUNT_MAX)
    monkeypatch.setattr(served.living.node.workloads.enrolment, "_rates", one_an_hour)
    late = [sign_in(served, issuer.token(f"job:late-{n}")).status_code for n in range(2)]
    assert late == [403, 503]
    names = agent_names(served, "flood-")
    assert len(names) == 3
    assert sign_in(served, issuer.token(names[0].replace("flood-", "job:"))).status_code == 200


def test_a_revoked_subject_gets_no_new_agent_under_any_rule(served, issuer):
    """Threat (malicious author): Minting workload agents, or returning after a revocation."""
    served.operator.workload_add(**issuer.rule("gone"))
    token = issuer.token("job:a")
    assert sign_in(served, token).status_code == 200
    served.operator.revoke(name="gone-a")
    assert "revoked" in sign_in(served, token).text
    served.operator.workload_remove(name="gone")
    served.operator.workload_add(**issuer.rule("renamed"))
    assert "revoked" in sign_in(served, token).text
    assert agent_names(served, "renamed-") == []


def test_removing_a_rule_ends_its_jwts_and_their_task_tokens(served, issuer):
    served.operator.workload_add(**issuer.rule("brief"))
    expiry_s = now_s() + 600
    token = issuer.token("job:a", exp=expiry_s)
    with connect(served.url, token=token) as client:
        author, task = client.destination()["author"], client.task_token(task="t")
    assert task["expires_at_ms"] == expiry_s * 1_000
    assert sign_in(served, task["token"]).status_code == 200
    served.operator.workload_remove(name="brief")
    assert [sign_in(served, each).status_code for each in (token, task["token"])] == [401, 401]
    assert served.operator.workload_add(**issuer.rule("brief"))["warnings"]
    assert sign_in(served, token).json()["author"] == author


def test_a_jwt_subject_cannot_take_over_an_existing_agent(served, issuer):
    served.operator.agent_issue(name="taken-admin")
    served.operator.workload_add(**issuer.rule("taken"))
    assert "already named" in sign_in(served, issuer.token("job:admin")).text


def test_a_spiffe_trust_domain_is_verified_with_its_bundle_file(served, uncached):
    spire, domain = Issuer(None), "spiffe://example.org"
    bundle = Path(served.home, "bundle.json")
    bundle.write_text(json.dumps(spire.jwks("jwt-svid")))
    rule = spire.rule("pods", issuer=domain, subject=f"{domain}/ns/prod/sa/*", keys=bundle.name)
    served.operator.workload_add(**rule)
    spire.rotate()
    bundle.write_text(json.dumps(spire.jwks("jwt-svid")))
    with connect(served.url, token=spire.token(f"{domain}/ns/prod/sa/web", aud=["hive"])) as client:
        assert client.capabilities()["agent"] == "pods-web"
    for subject in (f"{domain}.evil/ns/prod/sa/web", f"{domain}/ns/dev/sa/web"):
        assert sign_in(served, spire.token(subject)).status_code == 401


def test_mcp_points_an_oauth_client_to_the_issuer(served, issuer):
    resource = f"{served.url}/mcp"
    served.operator.workload_add(**issuer.rule("hosts", audiences=[resource]))
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
    anonymous = {"Authorization": "", "Accept": "application/json, text/event-stream"}
    challenge = served.http.post("/mcp", json=request, headers=anonymous)
    url = f"{served.url}/.well-known/oauth-protected-resource/mcp"
    assert challenge.status_code == 401
    assert f'resource_metadata="{url}"' in challenge.headers["www-authenticate"]
    metadata = served.http.get(url, headers=anonymous).json()
    assert metadata["resource"] == resource
    assert issuer.url in metadata["authorization_servers"]
    signed_in = anonymous | bearer(issuer.token("job:ann@example.org", aud=resource))
    assert served.http.post("/mcp", json=request, headers=signed_in).json()["result"]["tools"]


def test_a_bad_rule_is_refused_and_not_stored(served, issuer, uncached):
    served.operator.workload_add(**issuer.rule("first"))
    rules = served.operator.workload_list()["rules"]
    for changes, error, reason in [
        ({"name": "first", "agent": "other-*"}, StateError, "already exists"),
        ({"agent": "first-more-*"}, ConfigError, "overlap"),
        ({"agent": "fir*"}, ConfigError, "overlap"),
        ({"agent": "one-name"}, ConfigError, "invalid agent name"),
        ({"subject": "*:*"}, ConfigError, "invalid subject"),
        ({"algorithms": ["HS256"]}, ConfigError, "unsupported algorithm"),
        ({"issuer": "ftp://127.0.0.1"}, ConfigError, "safely"),
        ({"issuer": "spiffe://example.org"}, ConfigError, "no keys"),
        ({"issuer": issuer.url + "/other"}, ConfigError, "names the issuer"),
        ({"keys": "absent.json"}, ConfigError, "not a file"),
        ({"keys": "config.toml"}, ConfigError, "not a JSON object"),
        ({"capabilities": [{"prefix": "{x}", "actions": ACTIONS}]}, ConfigError, "namespace"),
        ({"capabilities": [{"prefix": "bell", "actions": ACTIONS}]}, NotPermitted, "bell"),
    ]:
        with pytest.raises(error, match=reason):
            served.operator.workload_add(**issuer.rule("second") | changes)
    issuer.discovery["jwks_uri"] = "ftp://127.0.0.1/keys"
    with pytest.raises(ConfigError, match="jwks_uri"):
        served.operator.workload_add(**issuer.rule("second"))
    names = [each["name"] for each in served.operator.workload_list()["rules"]]
    assert names == [each["name"] for each in rules]


def test_different_subjects_get_different_valid_names():
    rule = Rule("r", "i", (), "*", "p" * 31 + "-*", (), 1, "", "", (), False)
    subjects = ["a", "A", "a-", "a b", "a-b", "a_b", "a--b", "é", "-", "x" * 99, "x" * 100]
    subjects += [rule.agent_name(each)[32:] for each in subjects]
    names = {rule.agent_name(each) for each in subjects}
    assert len(names) == len(set(subjects))
    for name in names:
        require_agent_name(name)


def test_unusable_keys_in_a_key_set_are_ignored():
    (good,) = Issuer(None).jwks()["keys"]
    weak = RSAAlgorithm.to_jwk(rsa.generate_private_key(65_537, 1_024).public_key(), as_dict=True)
    bad = [weak, {"kty": "oct", "k": "c2VjcmV0"}, {"kty": "RSA"}, 7, good | {"use": "x509-svid"}]
    bad += [good | {name: value} for name in ("x", "crv", "kty") for value in ("AA", 5, ["a"])]
    assert [key.id for key in parse_keys(json.dumps({"keys": [*bad, good]}).encode())] == [
        good["kid"]
    ]
