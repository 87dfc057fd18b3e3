"""Large namespaces of the embedded index, in files that are mapped into memory."""
