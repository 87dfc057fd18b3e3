"""Commands for audits and subject requests."""
