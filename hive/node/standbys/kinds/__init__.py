"""The kinds of shared state other than agents and tokens, each with its merge rule."""
