"""Operator operations on identities: agents, invites, rotation and revocation."""
