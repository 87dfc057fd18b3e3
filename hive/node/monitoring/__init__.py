"""Status, diagnostics and Prometheus metrics."""
