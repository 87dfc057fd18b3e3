"""`hive mcp`."""

from __future__ import annotations

import sys
from pathlib import Path

import click
from click.core import ParameterSource

from ..command import SETTINGS, F, HiveCommand, command
from ..flags import typed_flags, warn_ignored
from ..mcp.hosts import HOSTS, settings
from ..session import Session


def _options(function: F) -> F:
    url = click.option(
        "--url",
        envvar="HIVE_URL",
        metavar="URL",
        callback=_checked_url,
        help="Use the node at this URL, with the token in $HIVE_TOKEN.  [default: $HIVE_URL]",
    )
    agent = click.option("--agent", default="", help="Act as this agent, not the default one.")
    profile = click.option(
        "--profile",
        type=click.Choice(["core", "full"]),
        default="core",
        show_default=True,
        help="The 12 most used tools, or one for every agent operation.",
    )
    return profile(agent(url(function)))


def _checked_url(context: click.Context, option: click.Parameter, url: str | None) -> str | None:
    if url and not url.startswith(("http://", "https://")):
        raise click.BadParameter("it must start with http:// or https://")
    return url and url.rstrip("/").removesuffix("/mcp")


def _chosen_url(url: str | None) -> str | None:
    """A typed --home wins over $HIVE_URL."""
    if not url or typed_flags("--home", "--url") == ["--home"]:
        return None
    warn_ignored("with --url or $HIVE_URL", "--home", "--passphrase-fd")
    return url


@command("mcp", example="hive mcp config claude-code")
@_options
def _serve(session: Session, profile: str, agent: str, url: str | None) -> None:
    """Serve memory tools to an MCP host over stdin and stdout.

    It creates the home and starts the node if necessary. Several hosts can share the node, which
    runs until `hive down`.
    """
    context = click.get_current_context()
    if context.invoked_subcommand:
        if ParameterSource.COMMANDLINE in map(context.get_parameter_source, context.params):
            raise click.UsageError(f"put the options after `{context.invoked_subcommand}`")
        return
    warn_ignored("here: stdout carries the MCP messages", "--json")
    url = _chosen_url(url)
    import trio

    from ..mcp.bridge import serve

    if sys.stdin.isatty():
        session.say("Waiting for an MCP host on stdin. To set one up, see `hive mcp config`.")
    try:
        trio.run(serve, session, profile, agent, url)
    except* KeyboardInterrupt:
        session.say("Interrupted.")


@command("config", example="hive mcp config cursor --profile full")
@click.argument("client", type=click.Choice(list(HOSTS), case_sensitive=False))
@_options
def config(session: Session, client: str, profile: str, agent: str, url: str | None) -> None:
    """Print the settings that add hive to an MCP host.

    They use absolute paths, because hosts often start servers without your shell's environment.
    """
    warn_ignored("here: a host cannot pass a descriptor", "--passphrase-fd")
    url = _chosen_url(url)
    if url and agent:
        raise click.UsageError("with --url, the token names the agent: leave out --agent")
    script = Path(sys.executable).with_name("hive")
    line = [str(script)] if script.exists() else [sys.executable, "-P", "-m", "hive.cli"]
    line += ["mcp", "--url", url] if url else ["mcp", "--home", str(session.home.absolute())]
    line += ["--agent", agent] if agent else []
    line += ["--profile", profile] if profile != "core" else []
    session.say(HOSTS[client] + (", with a token from `hive token create`:" if url else ":"))
    session.emit(*settings(client, line, {"HIVE_TOKEN": "YOUR_TOKEN"} if url else {}))


class _CommandWithSubcommands(HiveCommand, click.Group):
    """Runs by itself when no subcommand is named."""


mcp = _CommandWithSubcommands(
    "mcp",
    [config],
    invoke_without_command=True,
    callback=_serve.callback,
    params=_serve.params,
    help=_serve.help,
    epilog=_serve.epilog,
    context_settings=SETTINGS,
)
