"""Answers other nodes' queries and aggregates."""
