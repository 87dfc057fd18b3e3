"""Everything that is kept only so that programs written against earlier releases still run.

`hive/__init__.py` installs the import hook in `finder`. Nothing else imports this package.
"""
