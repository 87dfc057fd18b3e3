"""Helpers that several test files of this package use."""

from hive.node.workloads.rules import ALGORITHMS, Rule, with_options

GOOGLE, GITHUB = "https://accounts.google.com", "https://token.actions.githubusercontent.com"


def rule(issuer=GOOGLE, subject="*", claims=(), subject_claim="sub"):
    plain = Rule("r", issuer, ("hive",), subject, "r-*", (), 1, "", "", ALGORITHMS, False)
    return with_options(plain, claims, subject_claim, ())
