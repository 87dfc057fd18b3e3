"""One module per command or command group; shared code is in `cli.command` and `cli.session`.

To keep start-up fast, a module imports at the top only what its help text needs.
"""
