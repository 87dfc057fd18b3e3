"""Reads the import marks of releases before 0.10. The importer calls only `adoption`."""
