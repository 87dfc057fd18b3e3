"""Workload identity against a real OIDC issuer: Vault's identity tokens."""

import pytest

from hive import Unauthenticated, connect
from hive.node.workloads import key_sets
from tests.support.node.server_world import serving

pytestmark = pytest.mark.slow


def test_vault_identity_tokens_sign_in_across_key_rotations(vault_server, tmp_path, monkeypatch):
    monkeypatch.setattr(key_sets, "RETRY_MS", 0)
    monkeypatch.setattr(key_sets, "WAIT_S", 60)
    admin = vault_server.admin
    origin = str(admin.base_url).removesuffix("/v1/")

    def post(path, **body):
        return admin.post(path, json=body).raise_for_status()

    post("identity/oidc/config", issuer=origin)
    post("identity/oidc/key/hive", allowed_client_ids=["*"])
    for audience in ("hive", "other"):
        post(f"identity/oidc/role/{audience}", key="hive", client_id=audience)
    post("sys/policies/acl/oidc", policy='path "identity/oidc/token/*" { capabilities = ["read"] }')
    post("auth/token/roles/jobs", allowed_entity_aliases=["*"], allowed_policies=["oidc"])
    login = post("auth/token/create/jobs", entity_alias="nightly").json()["auth"]

    def jwt(audience="hive"):
        headers = {"X-Vault-Token": login["client_token"]}
        return admin.get(f"identity/oidc/token/{audience}", headers=headers).json()["data"]["token"]

    with serving(tmp_path / "home") as served:
        served.operator.workload_add(
            name="vault",
            issuer=f"{origin}/v1/identity/oidc",
            audiences=["hive"],
            subject="*",
            capabilities=[{"prefix": "home/{agent}", "actions": ["remember", "recall"]}],
        )
        with connect(served.url, token=jwt) as client:
            written = client.remember("signed in through Vault")
            assert written["namespace"] == f"home/vault-{login['entity_id']}"
            for _ in range(2):  # Vault publishes each key one rotation ahead
                post("identity/oidc/key/hive/rotate")
            assert client.recall("Vault")["hits"][0]["id"] == written["id"]
        client = connect(served.url, token=jwt("other"))
        with client, pytest.raises(Unauthenticated, match="audience"):
            client.list()
