"""The credential patterns. Every sample is assembled at run time."""

import base64
import hashlib
import json
import re
import string
from urllib.parse import quote

import jwt
import pytest
from cryptography.hazmat.primitives import serialization as pem
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.memory import credentials
from hive.memory.credentials import credential_in, texts_in
from hive.memory.deltas.bodies import Content, body_for
from hive.wire.randomness import Stream

SHA1 = hashlib.sha1(b"pump").hexdigest()
SHA256 = hashlib.sha256(b"pump").hexdigest()
BASE62 = string.ascii_letters + string.digits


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
    "JWT": jwt.encode({"sub": "somebody"}, jwt.PyJWK({"kty": "oct", "k": fill(43)})),
    "hive": "hive_" + fill(64, "0123abc"),
    "Bedrock": "ABSK" + fill(120),
    "Entra": "abc8Q~" + fill(34),
    "a Google API": "AQ." + fill(50),
    "Google access": "ya29." + fill(120),
    "GitLab token": "glrt-" + fill(20),
    "a GitLab": "gloas-" + fill(64, "0123abc"),
    "Slack": f"xapp-1-A{fill(10).upper()}-{10**12}-{fill(64, '0123abc')}",
    "a Slack": "xoxe.xoxb-1-" + fill(164),
    "a Slack webhook": f"hooks.slack.com/triggers/T{fill(8)}/{10**12}/{fill(32)}",
    "an OpenAI": f"sk-{fill(20)}T3BlbkFJ{fill(20)}",
    "OpenRouter": "sk-or-v1-" + fill(64, "0123abc"),
    "Groq": "gsk_" + fill(52),
    "Perplexity": "pplx-" + fill(48),
    "Shopify": "shpat_" + fill(32, "0123abc"),
    "RubyGems": "rubygems_" + fill(48, "0123abc"),
    "Atlassian": "ATATT3" + fill(186),
    "Linear": "lin_api_" + fill(40),
    "Notion": f"ntn_{10**10}{fill(35)}",
    "Sentry": "sntryu_" + fill(64, "0123abc"),
    "Grafana": f"glsa_{fill(32)}_0123abcd",
    "Databricks": "dapi" + fill(32, "0123abc"),
    "DigitalOcean": "dop_v1_" + fill(64, "0123abc"),
    "Heroku": "HRKU-AA" + fill(58),
    "Terraform": f"{fill(14)}.atlasv1.{fill(67)}",
    "Vault token": "hvs." + fill(24),
    "1Password": "ops_eyJ" + fill(300),
    "Doppler": "dp.st.prod." + fill(43),
    "an age": "AGE-SECRET-KEY-PQ-1" + fill(58).upper(),
    "a GitLab token": "glwt-" + fill(20),
    "Entra client": f"abc8Q~{fill(9)}.{fill(12)}.{fill(11)}",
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


@pytest.mark.parametrize(
    "layout",
    [
        "{number:6}\t{line}\n",
        "{number}→{line}\n",
        "-{line}\n",
        "+    {line}\r\n",
        "> > {line}\n",
        '"{line}\\n" +\n',
        "deploy/secrets/server.pem:{number}:{line}\n",
        "2026-01-05T10:00:00Z INFO {line}\n",
        "{line}<br>",
    ],
)
def test_a_private_key_is_found_with_other_text_on_its_lines_and_in_halves(layout):
    options = pem.Encoding.PEM, pem.PrivateFormat.OpenSSH, pem.NoEncryption()
    key = Ed25519PrivateKey.generate().private_bytes(*options).decode().splitlines()
    lines = [layout.format(number=n, line=each).encode() for n, each in enumerate(key)]
    for part in (lines, lines[:2], lines[2:]):
        assert credential_in(b"".join(part)) == "a private key"
    assert not credential_in(lines[0] + b"...\n" + lines[-1])


@pytest.mark.parametrize(
    "text",
    [
        "A PKCS#8 file starts with -----BEGIN PRIVATE KEY-----",
        f"-----BEGIN PRIVATE KEY----- was removed in commit {fill(40, '0123abc')}",
        "GITLAB_TOKEN=glpat-your-personal-access-token",
        "export VAULT_TOKEN=hvs.REPLACE_WITH_YOUR_OWN_TOKEN",
        "see the FAQ.how-to-rotate-a-key-in-production-without-downtime",
        base64.b64encode(b"OpenAI provides an embeddings endpoint.").decode(),
    ],
)
def test_text_about_credentials_is_not_a_credential(text):
    assert not credential_in(text.encode())


def test_ids_and_placeholders_are_not_credentials():
    for text in (fill(64, "0123abc"), "ASIAPACIFICHEADQUARTERS", f"AKIA{fill(9).upper()}EXAMPLE"):
        assert not credential_in(text.encode())


@pytest.mark.parametrize(
    "before",
    [
        *("TOKEN_", "key=", "https://ci:", "12", "\u5bc6\u94a5", "docker login -p", "Bearer%20"),
        *(r"a\n", r"a\\t", r"a\x20", r"a\u00a0", r"a\040", "a%253D", "token=3D", "a#012", "a`n"),
        *("\x1b[1;32m", r"\u001b[0m", "\x1b[K", "a^M", "a%n"),
        *("\x1b[?25h", "\x1b[0G", "\x1b[1;1H", "\x1b[H", "\x1b[2J", "\x1b(B", "a%u0020"),
    ],
)
def test_an_escape_or_a_separator_may_precede_any_token(before):
    for kind, sample in SAMPLES.items():
        assert kind in credential_in(f"{before}{sample}".encode())
        assert kind in credential_in(json.dumps(f"{before}{sample}\n").encode())


@pytest.mark.parametrize("kind", ["GitHub", "GitLab", "Google API", "Anthropic", "Slack token"])
def test_a_token_with_a_distinct_prefix_is_found_inside_a_word(kind):
    assert kind in credential_in(f"Copy{SAMPLES[kind]} now".encode())


def test_the_length_of_a_field_is_not_taken_for_a_part_of_a_word():
    for padding in range(70):
        text = SAMPLES["hive"] + " " * padding
        for content in (Content(text), Content("a", tags=("b", text[:128]))):
            assert credential_in(texts_in(body_for(content, bytes(32)).to_body()))
    assert credential_in(texts_in(b"\xc1 " + SAMPLES["hive"].encode()))


@pytest.mark.parametrize(
    "text",
    [
        f"The backup is archive_{SHA256}.tar.gz",
        quote(f"the token is in archive_{SHA256}.tar.gz"),
        f"The cache key is pnpm_{SHA1}, or Linux-npm_{SHA256}",
        f"Run task_live_{fill(24)} on network_prod_{SHA1}",
        f"https://example.org/cloudapi{SHA1[:32]}",
        "The GAPDH primer is ACCACAGTCCATGCCATCAC, or ACCAYTGGATGRTNGGCTAY",
        "MKTLLVAGGASIAGLTTALALRRAGHEVT and GGTACCACAGTCCATGCCATCAC",
        "Ship it to ASIAPACIFICWAREHOUSE, ASIASOUTHEASTREGION2 or SLOVAKIANORTHERNDISTRICT",
        "Call hvs.readHighVoltageSupplyStatus() first",
        "token = hvs.readTokenFromTheEnvironment()",
        "Set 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 and npm_installPackagesWithoutOptionalModules",
        "See the FAQ.HowDoIRotateAKeyInProductionWithoutAnyDowntime",
        f"data:image/png;base64,{fill(50)}AIza{fill(50)}ABSK{fill(200)}",
    ],
)
def test_names_hashes_and_sequences_are_not_credentials(text):
    assert not credential_in(text.encode())


@pytest.mark.parametrize(
    "text",
    [
        "aws_access_key_id = {aws}",
        '{{"AccessKeyId": "{aws}"}}',
        "{aws}," + fill(40),
        "S3_KEY_ID={aws}",
        "https://b.example/k?X-Amz-Credential={aws}%2F20260517%2Feu-west-1%2Fs3",
        "Authorization: AWS4-HMAC-SHA256 Credential={aws}/20260517/eu-west-1/s3",
        "s3a://{aws}:" + fill(40) + "@bucket",
        "new BasicSessionCredentials('{aws}',",
        "Stripe('sk_live_{name}')",
        "vault login hvs.{name}",
        "VAULT_TOKEN=hvs.{name}",
        "hvs.{name} is the root token",
    ],
)
def test_a_token_that_happens_to_read_as_words_is_found_by_its_label(text):
    values = {"aws": "ASIA" + "TOBERUNAMILODEKA", "name": "TobeRunamiLodekaPirunoba"}
    assert not credential_in(" ".join(values.values()).encode())
    assert credential_in(text.format(**values).encode())


def test_a_harmless_match_does_not_hide_a_token_that_starts_inside_it():
    assert credential_in(f"FAQ.see-{SAMPLES['a Google API']}".encode())


def test_random_secrets_are_found():
    draw = Stream(bytes(32), "secrets")

    def letters(count, alphabet=BASE62):
        return "".join(alphabet[draw.below(len(alphabet))] for _ in range(count))

    for _ in range(300):
        key = letters(16, string.ascii_uppercase + "234567")
        entra = f"abc8Q~{letters(34, BASE62 + '~._-')}"
        for text in (f"AKIA{key}", f"aws: ASIA{key}", f"hvs.{letters(24)}", entra):
            assert credential_in(text.encode()), text


PATTERNS = [pattern for _, pattern in credentials._TOKENS_ANYWHERE] + [
    pattern for _, pattern in credentials._TOKENS_AT_WORD_START
]


@pytest.mark.parametrize("pattern", PATTERNS, ids=range(len(PATTERNS)))
@settings(max_examples=5)
@given(data=st.data())
def test_the_shortcut_loses_no_match(pattern, data):
    """Hypothesis cannot draw from a possessive quantifier, or around a lookaround."""
    plain = re.sub(rb"\(\?(?:<?=|!)[^)]*\)", b"", pattern).replace(b"++", b"+").replace(b"}+", b"}")
    match = data.draw(st.from_regex(plain, fullmatch=True))
    assert credentials._RUN in match.translate(credentials._MASK)
    assert set(match) <= set(credentials._ALPHABET)
    text = data.draw(st.binary(max_size=4)) + b" 8" + match + b"== " + b"x" * 30
    assert credential_in(text) == credentials._token_in(text)
