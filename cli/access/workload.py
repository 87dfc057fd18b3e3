"""`hive workload`."""

from __future__ import annotations

from typing import Any

import click

from ..common.command import command, group
from ..common.grants import assertion_option
from ..common.inputs import ALLOW
from ..common.output import facts, joined
from ..common.session import Session


def _capabilities(ctx: click.Context, param: click.Parameter, texts: tuple[str, ...]) -> list[Any]:
    """Like `--allow` elsewhere, but a prefix may contain `{agent}`."""
    parsed = (ALLOW.convert(text.replace("{agent}", "agent"), param, ctx) for text in texts)
    prefixes = (text.partition("=")[0] for text in texts)
    return [{**each, "prefix": prefix} for each, prefix in zip(parsed, prefixes, strict=True)]


@group("workload", example="hive workload list")
def workload() -> None:
    """Let workloads sign in with JWTs from an OIDC issuer or SPIFFE."""


@command(
    "add",
    example="hive workload add ci --issuer https://id.example.com --audience hive "
    "--subject 'ci:*' --allow 'acme/ci/{agent}=remember,recall'",
)
@click.argument("name")
@click.option("--issuer", required=True, help="An OIDC issuer's URL, or spiffe://TRUST_DOMAIN.")
@click.option(
    "--audience", "audiences", required=True, multiple=True, help="An accepted `aud` (repeatable)."
)
@click.option("--subject", required=True, help="The accepted `sub`, with at most one *.")
@click.option("--subject-claim", help="Match --subject against this claim.  [default: sub]")
@click.option(
    "--claim",
    "claims",
    multiple=True,
    metavar="NAME=VALUE",
    help="Require a claim, with at most one * (repeatable). A repeated NAME accepts any VALUE.",
)
@click.option(
    "--scope",
    "scopes",
    multiple=True,
    help="Tell MCP hosts to sign in at this issuer and ask for this scope (repeatable).",
)
@click.option(
    "--allow",
    "allowed",
    required=True,
    multiple=True,
    metavar="PREFIX=ACTIONS",
    callback=_capabilities,
    help="Grant a capability (repeatable). {agent} in PREFIX stands for the agent's name.",
)
@click.option("--region", "regions", multiple=True, help="Allow use only from this region.")
@assertion_option(help="An assertion about every agent.")
@click.option(
    "--agent",
    default="",
    help="The agents' names; * is what the subject's * matched.  [default: NAME-* or NAME]",
)
@click.option(
    "--max-agents", default=1_000, show_default=True, help="How many agents it may ever create."
)
@click.option(
    "--keys",
    default="",
    metavar="FILE|URL",
    help="A JWKS or SPIFFE bundle. A file must be on every node; a relative one is in the home.  "
    "[default: from the issuer's discovery document]",
)
@click.option("--ca-file", default="", help="A private certificate authority of the key server.")
@click.option(
    "--algorithm",
    "algorithms",
    multiple=True,
    help="Accept only this signature algorithm (repeatable).  [default: every asymmetric one]",
)
def add(
    session: Session,
    allowed: list[dict[str, Any]],
    regions: tuple[str, ...],
    assertions: tuple[str, ...],
    **options: Any,
) -> None:
    """Add a rule: the first valid JWT of each matching subject creates its agent.

    Run it on the node with the issuer's key. The organisation's other nodes fetch the rule.
    """
    rights = [
        {**each, "regions": list(regions), "assertions": list(assertions)} for each in allowed
    ]
    given = {name: value for name, value in options.items() if value not in (None, ())}
    made = session.call("workload_add", capabilities=rights, **given)
    session.emit(made, _shown(made))


@command("list", example="hive workload list")
def list_(session: Session) -> None:
    """List the rules, with the number of their agents and the state of their keys."""
    found = session.call("workload_list")
    session.emit(found, "\n\n".join(map(_shown, found["rules"])) or "No workload rules.")


@command("remove", example="hive workload remove ci")
@click.argument("name")
def remove(session: Session, name: str) -> None:
    """Stop accepting a rule's JWTs: at once on this node, and within a minute on the others.

    Its agents and their memories stay. Adding the rule again gives each subject its old agent.
    """
    done = session.call("workload_remove", name=name)
    session.emit(done, f"Removed rule {done['name']}.")


def _shown(rule: dict[str, Any]) -> str:
    keys = rule["key_error"] or f"{rule['key_count']} from {rule['keys'] or 'the issuer'}"
    subject = f"{rule['subject']}, in the claim {rule.get('subject_claim') or 'sub'}"
    return facts(
        [
            ("Rule", rule["name"]),
            ("Issuer", rule["issuer"]),
            ("Audiences", joined(rule["audiences"])),
            ("Subject", subject),
            ("Required claims", joined(rule.get("claims", ()))),
            ("Sign-in scopes", joined(rule.get("scopes", ()))),
            ("Agents", f"{rule['agent']}: {rule['agents']:,} of at most {rule['max_agents']:,}"),
            *(("Rights", _rights(each)) for each in rule["capabilities"]),
            ("Signing keys", keys),
            ("Algorithms", joined(rule["algorithms"])),
        ]
    )


def _rights(capability: dict[str, Any]) -> str:
    text = f"{joined(capability['actions'])} in {capability['prefix']}"
    if capability["regions"]:
        text += f", from {joined(capability['regions'])}"
    if capability["assertions"]:
        text += f", asserting {joined(capability['assertions'])}"
    return text


for _subcommand in (add, list_, remove):
    workload.add_command(_subcommand)
