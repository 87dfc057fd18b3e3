"""The command line, installed as `hive.cli`. `main` lists the commands in `commands`.

Data goes to stdout and messages to stderr. Heavy modules are imported only when needed.
"""
