"""Recognises a later statement of a fact, and ranks it before the earlier one."""
