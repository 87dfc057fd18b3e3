"""The operator's read-only dashboard: `server` listens, `app` routes, `static/` is the page."""
