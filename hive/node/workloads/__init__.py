"""Workload identity: agents that sign in with a JWT from an OIDC issuer or from SPIFFE."""
