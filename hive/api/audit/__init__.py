"""The read log: recording each call, and the operations that query and export the records."""
