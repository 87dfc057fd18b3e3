"""Worker pools, result rows and statistics shared by all kinds of run."""
