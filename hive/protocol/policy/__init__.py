"""Runs policies on the governance log: approvals, leases, activation and handover. Sans-I/O."""
