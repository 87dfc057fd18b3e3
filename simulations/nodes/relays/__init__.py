"""Requests between whole nodes that only dial out, with faults at the relay and at both ends."""
