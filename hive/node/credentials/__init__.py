"""Credentials besides stored tokens: task tokens, and the JWTs of workloads."""
