"""What people type because git, docker or another tool takes it, and what hive takes instead.

These tables only choose the hint of an error (see `usage_hints`). None of the words is an alias.
A command is named without `hive`, as in "mcp share". A key may list several words.
"""

from __future__ import annotations

from typing import Final

_REMOVE: Final = "delete del remove rm"
_CREATE: Final = "create add new"
_SHOW: Final = "show inspect cat view describe get info"

COMMAND_SYNONYMS: Final = {
    "up": "start run serve server daemon",
    "down": "stop kill shutdown halt quit exit",
    "init": "setup initialize initialise",
    "join": "clone connect",
    "remember": f"{_CREATE} put write set store insert commit note memorize memorise",
    "recall": "find query ask lookup",
    "search": "grep",
    "update": "edit modify change amend patch replace",
    "forget": f"{_REMOVE} erase drop",
    "status": "ps info state stats top",
    "show": f"{_SHOW} read",
    "restore": "recover",
    "doctor": "check fsck health healthcheck diagnose ping fix",
    "compact": "gc prune clean vacuum",
    "watch": "tail follow events subscribe",
    "lineage": "blame",
    "import": "load ingest upload",
    "export": "dump archive download",
    "claim": "lock acquire",
    "peers": "nodes remote remotes network",
    "namespaces": "ns tree count",
    "dashboard": "ui gui web",
    "help": "man usage",
    "issue": _CREATE,
    "create": f"{_CREATE} issue generate",
    "add": _CREATE,
    "link": f"{_CREATE} connect relate",
    "propose": _CREATE,
    "approve": "accept",
    "reject": "deny decline",
    "query": f"{_SHOW} search find list ls",
    "find": "search",
    "split": "unmerge",
    "rotate": "renew",
    "recover": "restore import",
    "backup": "export save snapshot",
    "retry": "flush send",
    "remove": f"{_REMOVE} revoke",
    "revoke": _REMOVE,
    "discard": f"{_REMOVE} clear drop",
    "drop": _REMOVE,
    "erase": f"{_REMOVE} forget",
    "list": f"ls ps status all memory memories {_SHOW}",
}
"""For a command of any group, the words that mean it. The first that the group has is suggested."""

_CONFIG: Final = "The settings are in config.toml in the home; see docs/reference/configuration.md."
_UNINSTALL: Final = "Use `hive mcp install HOST --undo`."
_UNSHARE: Final = "Use `hive mcp share --undo`."
_REPLICATION: Final = (
    "Running nodes replicate by themselves: see `hive up` and `hive status`. "
    "To read changed files again, use `hive import PATH --sync`."
)
_RELEASE: Final = "Use `hive claim NAME --release FENCE`, or `hive claim NAME --end`."

COMMAND_ADVICE: Final = {
    "simulate": {
        "kernel": (
            "Scenarios replace the kernels. For membership, use `hive simulate run one-cell` or "
            "`hive simulate measure detection`. For dissemination, run the scenario worldwide at "
            "your size: `hive simulate fleet --peers 100000 --for-all-every 1`."
        ),
    },
    "": {
        "members users who": "Use `hive peers`, `hive org list` or `hive agent list`.",
        "agents user": "Use `hive agent list`.",
        "tokens": "Use `hive token list`.",
        "orgs organisations organizations": "Use `hive org list`.",
        "policies": "Use `hive policy show`.",
        "claims locks": "Use `hive claim --list`.",
        "invites": "Use `hive invite --list`.",
        "whoami id": "Use `hive status` for the node, or `hive capabilities` for the agent.",
        "config conf configure settings env": _CONFIG,
        "logs": "A node started with `hive up --detach` logs to node.log in the home.",
        "restart reload": "Use `hive down`, then `hive up --detach`.",
        "sync push pull fetch replicate": _REPLICATION,
        "login logout auth": "hive has no login. See `hive join` and `hive token create`.",
        "uninstall": _UNINSTALL,
        "unshare": _UNSHARE,
        "uninvite": "Use `hive invite NAME --cancel`.",
        "unclaim release unlock": _RELEASE,
        "unjoin disconnect leave": "Use `hive retire NAME` for a node, or `hive org leave`.",
        "diff versions reflog": "Use `hive history ID` for one memory, or `hive changes` for all.",
        "undo revert rollback checkout unforget undelete": (
            "Find the earlier text with `hive history ID`, and write it with "
            "`hive update ID TEXT`. A forget cannot be undone."
        ),
        "reset clear wipe destroy": "To erase memories, use `hive forget --namespace NAME`.",
        "tag tags untag label": "Use `hive update ID --tag TAG`, or `hive list --tag TAG`.",
        "branch switch use mkdir": "Each command takes --namespace; see `hive namespaces`.",
        "mv move rename cp copy": "Store it again with `hive remember TEXT --namespace NAME`.",
        "save": "Use `hive remember TEXT` for one memory, or `hive export --output FILE` for all.",
        "node container service": "Use `hive up`, `hive down`, `hive status` or `hive peers`.",
        "graph": "Use `hive kg query`.",
    },
    "mcp": {
        f"uninstall unregister {_REMOVE}": _UNINSTALL,
        "add setup init register": "Use `hive mcp install HOST`.",
        "unshare leave": _UNSHARE,
        "on enable resume": "Use `hive mcp off --undo`.",
        "disable pause": "Use `hive mcp off`.",
        "status list ls show info": (
            "`hive mcp share` shows this project and who shares it. "
            "`hive mcp install HOST --dry-run` shows whether a host is set up."
        ),
        "serve start run server up": "`hive mcp` itself serves the tools.",
        "stop down": "`hive mcp off` turns hive off for this project; `hive down` stops the node.",
        "join invite": "Use `hive mcp share NAME` to invite, and `hive mcp share INVITE` to join.",
    },
    "agent": {
        f"revoke disable {_REMOVE}": "Use `hive revoke NAME`.",
        "rotate": "Use `hive keys rotate NAME`.",
    },
    "keys": {
        f"revoke {_REMOVE}": "Use `hive revoke NAME`.",
        f"generate {_CREATE}": "Use `hive agent issue NAME`, or `hive keys rotate NAME`.",
    },
    "org": {
        f"kick ban {_REMOVE}": "Use `hive org expel NAME`.",
        f"invite {_CREATE}": "Use `hive invite NAME --kind org`.",
        "join": "Use `hive join INVITE`.",
        "members": "Use `hive org list`.",
    },
    "policy": {
        "list ls status": "Use `hive policy show`.",
        "set apply edit update": "Use `hive policy propose FILE`.",
        _REMOVE: "Use `hive policy retire NAMESPACE`.",
    },
    "kg": {
        f"unlink forget {_REMOVE}": "Use `hive kg invalidate ID`, or `hive forget ID` to erase."
    },
    "subject": {"list ls": "Use `hive subject cases` or `hive subject requests`."},
    "audit": {"list ls show logs": "Use `hive audit log`."},
}
"""By group, the words for which the name of one of its commands would not be enough."""

_LIFETIMES: Final = "--ttl --expires-in --expires --expire --expiry --hours --duration --lifetime"
_TIME_LIMITS: Final = "--timeout --wait --within --time"
_COUNTS: Final = "--count --limit --max --max-count --top --top-k --tail --last --number -k -n -l"
_REASONS: Final = "--reason --because --why --comment --message -m"

OPTION_SYNONYMS: Final = {
    "--count": _COUNTS,
    "--limit": f"{_COUNTS} -c",
    "--top": _COUNTS,
    "--offset": "--skip",
    "--namespace": "--prefix --ns --project --scope --collection",
    "--prefix": "--namespace --ns -n",
    "--ttl": _LIFETIMES,
    "--expires-in": _LIFETIMES,
    "--hours": _LIFETIMES,
    "--timeout": _TIME_LIMITS,
    "--wait": _TIME_LIMITS,
    "--within": f"{_TIME_LIMITS} -t",
    "--because": f"{_REASONS} -r",
    "--reason": _REASONS,
    "--comment": _REASONS,
    "--yes": "--force -f --confirm --no-confirm --assume-yes --no-prompt",
    "--dry-run": "--preview --check --simulate",
    "--detach": "-d --daemon --background --bg",
    "--undo": "--stop --remove --delete --uninstall --unshare --revert --disable",
    "--close": "--stop",
    "--cancel": "--revoke --delete --remove --undo",
    "--output": "--out --file --to -f",
    "--since": "--after --from --start --newer-than",
    "--until": "--before --to --end --older-than",
    "--valid-until": "--valid-to --until",
    "--tag": "--label --labels -l",
    "--kind": "--type --category --role",
    "--where": "--metadata --meta",
    "--contains": "--grep --match --text --query --search",
    "--author": "--user --by",
    "--agent": "--user --as -a -u",
    "--key": "--name",
    "--label": "--name --description",
    "--allow": "--role --permission --permissions --read-only --readonly",
    "--listen": "--port --host --bind --address --addr -p",
    "--list": "-l --ls",
    "--home": "--dir --directory --data-dir --config -C",
    "--help": "-?",
}
"""For an option, the options that mean it. The first that the command has is suggested."""

FILTERS: Final = ("--namespace", "--tag", "--kind", "--author", "--source", "--since", "--until")
"""What `--filter NAME=VALUE` can mean."""

_SEARCH: Final = "To find a text, use `hive search TEXT`."
_FORGET_ALL: Final = "Name what to erase, as in `hive forget --namespace NAME`."
_BY_KEY: Final = "`hive get --key KEY` shows the memory that has a key, and its id."
_OUTPUT: Final = "To write a file, redirect the output, or use `hive export --output FILE`."

OPTION_ADVICE: Final = {
    "simulate fleet": {
        "--apart": (
            "Leave it out. This runs the scenario worldwide, and a large fleet fits in memory "
            "because it sets world.whole_cells."
        ),
        "--workers --checkpoint": (
            "Leave it out: a run is one process. To run several seeds in parallel and resume them, "
            "use `hive simulate sweep worldwide --workers 2 --to DIR`."
        ),
        "--mode": (
            "Leave it out: signatures are always real. For encoded and encrypted messages too, "
            "use `hive simulate run worldwide --set level=peers`."
        ),
    },
    "up": {
        "--port --host --bind --address -p": (
            "Use `--listen HOST:PORT` for peers, or `--http HOST:PORT` for the HTTP API."
        ),
        "--advertise": "Use `--set advertise=HOST`.",
        "--config": _CONFIG,
        "--foreground": "Leave it out: that is the default.",
    },
    "init": {"--force -f": "hive never overwrites a home. Choose another with `--home DIR`."},
    "list": {
        "--all -A": "It lists every namespace already. For a longer page, use `--count 1000`.",
        "--contains --grep --match --query --search --text": _SEARCH,
        "--key -k": _BY_KEY,
        "--follow -f --watch -w": "Use `hive watch`.",
        "--reverse --sort --order": "It lists the newest first. For the order of arrival, use "
        "`hive changes --from-start`.",
        "--output -o": f"For JSON, use `--json`. {_OUTPUT}",
    },
    "log": {
        "--follow -f --watch -w": "Use `hive watch`.",
        "--grep": _SEARCH,
        "--since --until --after": "Use `hive list --since TIME --until TIME`.",
    },
    "forget": {"--all -A": _FORGET_ALL},
    "show": {"--key -k": _BY_KEY},
    "update": {"--key -k": "Use `hive remember TEXT --key KEY`."},
    "remember": {"--file -f": "Use `hive import FILE`, or give `-` as TEXT to read stdin."},
    "status": {"--watch -w --follow -f": "Use `hive dashboard`."},
    "mcp off": {
        "--on --enable": "Use `hive mcp off --undo`.",
        "--stop --disable": "Leave it out: `hive mcp off` does that.",
        "--remove --delete --uninstall": _UNINSTALL,
        "--unshare": _UNSHARE,
    },
}
"""By command, the options that have no synonym there."""

ARGUMENT_OPTIONS: Final = {
    "text query term": "--text --content --message -m --query -q --value --body",
    "id ids": "--id --ids",
    "name partner": "--name --agent --user --with --to",
    "directory file path": "--output -o --out --file -f --input -i --path --dir --to --from",
    "namespace": "--namespace -n",
    "invite": "--invite --token --file",
    "host client": "--host --client",
}
"""By the name of a command's argument, the options in which people give it."""

VALUE_ADVICE: Final = {
    "get": "For a key, use `hive get --key {}`.",
    "show": "For a key, use `hive get --key {}`.",
    "history": "For a key, use `hive history --key {}`.",
    "update": "For a key, use `hive remember TEXT --key {}`.",
    "forget": "For a text, use `hive forget --contains {}`; for a key, `hive forget --key {}`.",
    "export": "For a file, use `hive export -o {}`.",
    "list": "For a namespace, use `hive list -n {}`; for a text, `hive search {}`.",
    "log": "For a namespace, use `hive log -n {}`; for one memory, `hive history ID`.",
    "changes": "For a namespace, use `hive changes -n {}`.",
    "namespaces": "Use `hive namespaces -n {}`. The first write to a namespace creates it.",
    "init": "For a folder, use `hive init --home {}`; for an organisation, `hive init --org {}`.",
    "capabilities": "Use `hive capabilities --agent {}`.",
    "token create": "Use `hive token create --agent {}`.",
    "token list": "Use `hive token list --agent {}`.",
    "org export": "Use `hive org export -o {}`.",
}
"""By command, the option for a value that was given as an argument."""

SUBCOMMAND_ADVICE: Final = {
    "claim": {
        "list ls show status": "To list claims, use `hive claim --list`.",
        f"release end unlock {_REMOVE}": _RELEASE,
        "renew extend": "Use `hive claim NAME --renew FENCE`.",
    },
    "invite": {
        "list ls show status": "To list invites, use `hive invite --list`.",
        f"cancel revoke {_REMOVE}": "Use `hive invite NAME --cancel`.",
        _CREATE: "Use `hive invite NAME`.",
        "accept": "Use `hive join INVITE`.",
    },
    "mcp share": {
        "list ls show status": "To see who shares this project, use `hive mcp share`.",
        f"stop off undo {_REMOVE}": _UNSHARE,
    },
    "backup": {
        f"list ls {_CREATE}": "Use `hive backup DIRECTORY`; hive keeps no list of backups.",
        "restore": "Use `hive restore DIRECTORY`.",
    },
    "peers": {
        "list ls": "Use `hive peers`.",
        "add connect": "Use `hive invite NAME`, and `hive join INVITE` on the other machine.",
        _REMOVE: "Use `hive retire NAME`.",
    },
    "forget": {"all everything * .": _FORGET_ALL},
    "namespaces": {"list ls": "Use `hive namespaces`."},
}
"""By command, the first arguments that people mean as a subcommand."""
