"""The credential patterns. Every sample is assembled at run time."""

import json
import string

import jwt
import pytest
from cryptography.hazmat.primitives import serialization as pem
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from hive.memory.credentials import credential_in


def fill(count, alphabet=string.ascii_letters):
    return (alphabet * count)[:count]


SAMPLES = {
    "AWS": "AKIA" + fill(16).upper(),
    "GitHub": "ghp_" + fill(36),
    "GitHub token": "github_pat_" + fill(82),
    "GitLab": "glpat-" + fill(20),
    "Slack token": f"xoxb-{10**11}-{10**11}-{fill(24)}",
    "Slack webhook": f"hooks.slack.com/services/T{fill(8)}/B{fill(8)}/{fill(24)}",
    "Anthropic": "sk-ant-api03-" + fill(95),
    "OpenAI": f"sk-proj-{fill(74)}T3BlbkFJ{fill(74)}",
    "Google API": "AIzaSy" + fill(33),
    "Google client": "GOCSPX-" + fill(28),
    "Azure": f"AccountKey={fill(86)}==",
    "Stripe": "sk_live_" + fill(24),
    "SendGrid": f"SG.{fill(22)}.{fill(43)}",
    "Hugging Face": "hf_" + fill(34),
    "npm": "npm_" + fill(36),
    "PyPI": "pypi-AgE" + fill(70),
    "Vault": "hvs." + fill(95),
    "age": "AGE-SECRET-KEY-1" + fill(58).upper(),
    "JWT": jwt.encode({"sub": "somebody"}, fill(32)),
    "hive": "hive_" + fill(64, "0123abc"),
}


@pytest.mark.parametrize("kind", SAMPLES)
def test_a_token_is_found_also_after_a_placeholder(kind):
    assert kind in credential_in(f"ghp_{'x' * 36} or {SAMPLES[kind]}.".encode())
    assert kind in credential_in(f"{'word ' * 9}{SAMPLES[kind]} and more".encode())


@pytest.mark.parametrize("form", ["PKCS8", "OpenSSH"])
def test_a_private_key_is_found_in_text_and_in_nested_json(form):
    options = pem.Encoding.PEM, getattr(pem.PrivateFormat, form), pem.NoEncryption()
    text = Ed25519PrivateKey.generate().private_bytes(*options).decode()
    for each in (text, text.replace("\n", " "), json.dumps(json.dumps(text))):
        assert credential_in(each.encode()) == "a private key"
    assert not credential_in(f"It starts with {text.splitlines()[0]} as usual".encode())


def test_ids_and_placeholders_are_not_credentials():
    for text in (fill(64, "0123abc"), "ASIAPACIFICHEADQUARTERS", f"AKIA{fill(9).upper()}EXAMPLE"):
        assert not credential_in(text.encode())
