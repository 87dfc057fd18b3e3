"""Helpers that several test files of this package use."""

import shlex
import sys


def script(path, text):
    path.write_text(text)
    path.chmod(0o700)
    return path


def program_in(build, path):
    """Writes the `hive` program of a build. It does not fork, so its calls can be counted."""
    python = shlex.join([sys.executable, "-P", "-m", "hive.cli"])
    search_path = f"{shlex.quote(str(build))}${{PYTHONPATH:+:$PYTHONPATH}}"
    return script(path, f'#!/bin/sh\nPYTHONPATH={search_path} exec {python} "$@"\n')
