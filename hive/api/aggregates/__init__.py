"""Differentially private statistics about namespaces of other organisations."""
