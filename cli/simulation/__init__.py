"""Sub-commands and helpers of `hive simulate`."""
