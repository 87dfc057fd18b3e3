"""Captured conversations on whole nodes, while namespaces are shared and messages erased."""
