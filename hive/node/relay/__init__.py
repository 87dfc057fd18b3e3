"""Brings enrolments, renewals and votes to nodes that accept no connections.

    requester --anonymous stream--> relay <--link, which the target dialled-- target

Every node that accepts connections is a *relay*. It passes a request on by one hop, returns the
answer and stores neither. Both are signed or encrypted end to end already, because an anonymous
stream authenticates neither side. So a relay can drop them, but cannot alter or redeem them.

- `routes` names a relay and a target, as text and in an invite.
- `dialling` sends one request on a route.
- `relays` chooses and remembers the members that can relay for this node.
- `router` sends this node's requests: by dialling, over a link or through a relay.
- `forwarder` passes requests on, and answers those that arrive over a link.
- `polling` replaces the link while an expired record prevents one.
"""
