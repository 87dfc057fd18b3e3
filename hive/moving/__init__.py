"""Moves a personal home into an organisation of another federation (`hive join --move`).

The new home is built in `move.partial/new` while the old one stays usable: `plan` chooses the
namespaces, `transfer` fills it, and `switch` puts it in the old one's place. Every stage derives
its remaining work from what is on disk, so an interrupted move is simply run again.
"""
