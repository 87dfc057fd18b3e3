"""The `standbys` scenario: any issuer node can be destroyed without losing shared state."""
