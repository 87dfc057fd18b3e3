"""Carries out an import's plan."""
