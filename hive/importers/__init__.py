"""Readers for the file formats that hive imports."""
