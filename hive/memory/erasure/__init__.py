"""Finds a person in stored bodies, and asks other organisations to erase them."""
