"""Installs hive in each host, runs the host once, and prints what its model received, as JSON.

Run it in a network namespace that has only loopback, with a temporary HOME and nothing else in the
environment but PATH. It takes the names of the hosts.
"""

import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

from hive import connect
from tests.cli.mcp.scripted_model import ScriptedModel

HOME = Path.home()
HIVE = [sys.executable, "-P", "-m", "hive.cli"]
RULE = "Never run the seed script against production"
OTHER = "The blog is deployed to staging with rsync"
PROMPT = "deploy the checkout service to staging"
RELEVANT = "The checkout service is deployed to staging with make ship"
ATTEMPT_COUNT = 6
TIMED_OUT = "the node did not answer in time"
"""What a hook reports after its deadline. Only this error repeats an install or a conversation."""
HOOK_LOG = HOME / "hooks.log"
SITECUSTOMIZE = """
import os, sys
if "hook" in sys.orig_argv:
    os.dup2(os.open(os.path.expanduser("~/hooks.log"), os.O_WRONLY | os.O_APPEND), 2)
    print(*sys.orig_argv, file=sys.stderr, flush=True)
"""
"""Logs each hook's command line and errors, because the hosts do not show them."""


def write(name, content):
    (path := HOME / name).parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content, indent=2))


def codex(url, folder):
    write(
        ".codex/config.toml",
        'model = "scripted"\nmodel_provider = "scripted"\ncheck_for_update_on_startup = false\n'
        "[analytics]\nenabled = false\n[feedback]\nenabled = false\n"
        '[otel]\nexporter = "none"\nmetrics_exporter = "none"\n'
        "[features]\nplugins = false\napps = false\n"
        f'[model_providers.scripted]\nname = "scripted"\nbase_url = "{url}/v1"\n'
        'wire_api = "responses"\n',
    )
    return ["codex", "exec", PROMPT], {}


def gemini(url, folder):
    settings = {
        "general": {"enableAutoUpdate": False, "enableAutoUpdateNotification": False},
        "privacy": {"usageStatisticsEnabled": False},
        "telemetry": {"enabled": False},
        "security": {"auth": {"selectedType": "gemini-api-key"}},
    }
    write(".gemini/settings.json", settings)
    write(".gemini/trustedFolders.json", {str(folder): "TRUST_FOLDER"})  # as the install asks
    variables = {"GOOGLE_GEMINI_BASE_URL": url, "GEMINI_API_KEY": "none"}
    variables["GEMINI_CLI_NO_RELAUNCH"] = "true"  # saves starting Node.js twice
    return ["gemini", "-m", "gemini-2.5-pro", "-p", PROMPT], variables


def opencode(url, folder):
    provider = {
        "npm": "@ai-sdk/openai-compatible",
        "options": {"baseURL": f"{url}/v1", "apiKey": "none"},
        "models": {"model": {}},
    }
    settings = {"autoupdate": False, "share": "disabled", "model": "scripted/model"}
    write(".config/opencode/opencode.json", settings | {"provider": {"scripted": provider}})
    unused = ("MODELS_FETCH", "AUTOUPDATE", "DEFAULT_PLUGINS", "LSP_DOWNLOAD")
    variables = {f"OPENCODE_DISABLE_{each}": "true" for each in unused}
    return ["opencode", "run", PROMPT], variables | {"npm_config_offline": "true"}  # as asked


def run(command, **options):
    options |= {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "timeout": 300}
    for _ in range(ATTEMPT_COUNT):
        done = subprocess.run(command, **options)
        if not (done.returncode and TIMED_OUT in done.stderr):
            break
    assert not done.returncode, (command, done.stdout, done.stderr)


def converse(model, script, folder, command, variables):
    """Runs a host once. Returns the model's requests, and the log of the hooks."""
    HOOK_LOG.write_text("")
    model.requests, model.script = [], script
    variables = variables | {"PWD": str(folder), "PYTHONPATH": str(HOME / "site")}
    run(command, cwd=folder, env=os.environ | variables)
    print(log := HOOK_LOG.read_text(), file=sys.stderr)
    assert log, f"{command[0]} ran no hook"
    return model.requests, log


def main(hosts):
    assert [name for _, name in socket.if_nameindex()] == ["lo"]
    run(["ip", "link", "set", "lo", "up"])
    run(["git", "init", "-q", folder := HOME / "My Shop"])
    write("site/sitecustomize.py", SITECUSTOMIZE)
    model, commands, seen = ScriptedModel(), {}, {}
    for host in hosts:
        commands[host] = globals()[host](model.url, folder)
        options = [] if host == "opencode" else ["--approve", "--capture"]
        run([*HIVE, "mcp", "install", host, *options])
    with connect(HOME / ".hive") as hive:
        hive.remember(RELEVANT, namespace="home/my-shop")
        hive.remember(OTHER, namespace="home/blog", priority=10)
        hive.remember(RULE, priority=10)
        # These fill the opening context, so that only the per-prompt hook can give RELEVANT.
        shelves = [{"text": f"Shelf {n} was counted", "priority": 1} for n in range(80)]
        hive.remember_many(shelves, namespace="home/my-shop")
        for host in hosts:
            script = "memory_store", {"content": f"The checkout key of {host} is in the safe"}
            for _ in range(ATTEMPT_COUNT):
                seen[host], log = converse(model, script, folder, *commands[host])
                if TIMED_OUT not in log:
                    break
                hits = hive.search("safe")["hits"]
                for id in (each["id"] for each in hits if each["author_name"] == host):
                    hive.forget([id])
            else:
                sys.exit(f"a hook of {host} timed out in each of {ATTEMPT_COUNT} conversations")
        script = "memory_recall", {"query": "where is the checkout key?"}
        for _ in range(ATTEMPT_COUNT):  # Codex kills its last hook after 3 s
            seen["recall"], log = converse(model, script, folder, *commands[hosts[0]])
            if hosts[0] != "codex" or "--transcript" in log:
                break
        capturing = {*hosts} - {"opencode"}
        for _ in range(600):
            captured = hive.list(prefix="home/conversations")["memories"]
            if {each["author_name"] for each in captured} >= capturing:
                break
            time.sleep(0.1)
        stored = hive.search("safe")["hits"]
    print(json.dumps({"requests": seen, "stored": stored, "captured": captured}))


if __name__ == "__main__":
    main(sys.argv[1:])
