"""`hive mcp`."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import click
from click.core import ParameterSource

from hive.errors import HiveError

from ..common.command import SETTINGS, F, HiveCommand, command
from ..common.flags import typed_flags, warn_ignored
from ..common.inputs import checked_prefix
from ..common.session import Session
from ..mcp.hosts import HOSTS, settings


def _node_options(function: F) -> F:
    url = click.option(
        "--url",
        envvar="HIVE_URL",
        metavar="URL",
        callback=_checked_url,
        help="Use the node at this URL, with the token in $HIVE_TOKEN.  [default: $HIVE_URL]",
    )
    agent = click.option("--agent", default="", help="Act as this agent, not the default one.")
    namespace = click.option(
        "-n",
        "--namespace",
        default="",
        help="The default namespace of reads and writes. A name without a slash, such as "
        "my-project, is below the agent's own.",
    )
    return namespace(agent(url(function)))


def _profile_option(default: str) -> Callable[[F], F]:
    return click.option(
        "--profile",
        type=click.Choice(["lean", "core", "full"]),
        default=default,
        show_default=True,
        help="lean: 10 tools with short results, for a model's context. core: 12 tools with whole "
        "results. full: a tool for every agent operation.",
    )


def _checked_url(context: click.Context, option: click.Parameter, url: str | None) -> str | None:
    if url and not url.startswith(("http://", "https://")):
        raise click.BadParameter("it must start with http:// or https://")
    return url and url.rstrip("/").removesuffix("/mcp")


def _chosen_url(url: str | None) -> str | None:
    """The URL to use, if any. An explicit --home overrides $HIVE_URL."""
    if not url or typed_flags("--home", "--url") == ["--home"]:
        return None
    warn_ignored("with --url or $HIVE_URL", "--home", "--passphrase-fd")
    return url


@command("mcp", example="hive mcp config claude-code")
@_profile_option("core")
@_node_options
def _serve(session: Session, profile: str, namespace: str, agent: str, url: str | None) -> None:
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
    url, namespace = _chosen_url(url), checked_prefix(namespace)
    import trio

    with _deferred_models():
        from ..mcp.bridge import serve

        if sys.stdin.isatty():
            session.say("Waiting for an MCP host on stdin. To set one up, see `hive mcp config`.")
        try:
            trio.run(serve, session, profile, agent, url, namespace)
        except* KeyboardInterrupt:
            session.say("Interrupted.")


@contextmanager
def _deferred_models() -> Iterator[None]:
    """Builds each pydantic model on its first use: the SDK has hundreds, and a session needs few.

    The default is global, so it is restored for a program that runs this command in its process.
    """
    import pydantic

    defaults = pydantic.BaseModel.model_config
    pydantic.BaseModel.model_config = defaults | {"defer_build": True}
    try:
        yield
    finally:
        pydantic.BaseModel.model_config = defaults


@command("config", example="hive mcp config cursor --profile full")
@click.argument("client", type=click.Choice(list(HOSTS), case_sensitive=False))
@_profile_option("lean")
@_node_options
def config(
    session: Session, client: str, profile: str, namespace: str, agent: str, url: str | None
) -> None:
    """Print the settings that add hive to an MCP host.

    They use absolute paths, because hosts often start servers without your shell's environment.
    """
    warn_ignored("here: a host cannot pass a descriptor", "--passphrase-fd")
    url, namespace = _chosen_url(url), checked_prefix(namespace)
    if url and agent:
        raise click.UsageError("with --url, the token names the agent: leave out --agent")
    script = Path(sys.executable).with_name("hive")
    line = [str(script)] if script.exists() else [sys.executable, "-P", "-m", "hive.cli"]
    line += ["mcp", "--url", url] if url else ["mcp", "--home", str(session.home.absolute())]
    line += ["--agent", agent] if agent else []
    line += ["--namespace", namespace] if namespace else []
    line += ["--profile", profile] if profile != "core" else []
    session.say(HOSTS[client] + (", with a token from `hive token create`:" if url else ":"))
    env = {"HIVE_TOKEN": "YOUR_TOKEN"} if url else {}
    if url and (ca_file := os.environ.get("HIVE_CA_FILE")):
        env["HIVE_CA_FILE"] = os.path.abspath(ca_file)
    session.emit(*settings(client, line, env))


@command("context", example="hive mcp context --namespace my-project --budget-tokens 1000")
@click.argument("query", required=False)
@click.option(
    "--budget-tokens",
    type=click.IntRange(min=50),
    default=1_500,
    show_default=True,
    help="Print at most this many tokens, counted as 4 bytes each.",
)
@click.option(
    "--per-prompt",
    is_flag=True,
    help="Print only strong matches of the prompt: QUERY, or the hook's JSON or text on stdin.",
)
@_node_options
def context_(
    session: Session,
    query: str | None,
    budget_tokens: int,
    namespace: str,
    agent: str,
    url: str | None,
    per_prompt: bool = False,
) -> None:
    """Print a project's most relevant memories, for a host's session-start or per-prompt hook.

    Strong matches of QUERY come first, then the namespace's memories by priority and recency.
    Without QUERY and --namespace, the query is the name of the current folder. With --json, the
    text is in `hookSpecificOutput.additionalContext`.
    """
    url, namespace = _chosen_url(url), checked_prefix(namespace)
    import trio

    from ..mcp.briefing import PROMPT_EVENT, briefing, read_prompt

    event = PROMPT_EVENT if per_prompt else "SessionStart"
    try:
        if query is None and per_prompt:
            event, query = read_prompt(sys.stdin.buffer)
        elif query is None:
            query = "" if namespace else re.sub(r"[\W_]+", " ", Path.cwd().name)
        text = trio.run(briefing, session, agent, url, namespace, query, budget_tokens, per_prompt)
    except HiveError as error:
        if not per_prompt:
            raise
        session.say(f"hive added no memories: {error}; {error.hint}")
        click.get_current_context().exit(1)  # status 2 would make the host discard the prompt
    if per_prompt and not text:
        return
    output = {"hookEventName": event, "additionalContext": text}
    session.emit({"hookSpecificOutput": output}, text)


class _CommandWithSubcommands(HiveCommand, click.Group):
    """Runs by itself when no subcommand is named."""


mcp = _CommandWithSubcommands(
    "mcp",
    [config, context_],
    invoke_without_command=True,
    callback=_serve.callback,
    params=_serve.params,
    help=_serve.help,
    epilog=_serve.epilog,
    context_settings=SETTINGS,
)
