"""The operator's read-only dashboard: `server` listens, `app` routes, `static/` is the page.

A dashboard token reads everything that the node stores. These choices protect it:

- The dashboard has its own loopback port, closed until the operator asks for it. Publishing the
  agents' HTTP API never publishes the dashboard.
- Only the operator creates dashboard tokens. They are not agent tokens, and agent tokens do not
  work here. An agent cannot reach the operator's view.
- A token calls a fixed list of read-only operations, as `POST /api/NAME`. A leaked link cannot
  write, approve, make a backup, query other nodes or create tokens.
- A token lasts 12 hours (`--hours`, up to 168), or until `--close` or the node stops. The newest 64
  are valid. The node keeps tokens in memory only.
- The token is in the link's fragment, and then in the browser's local storage. It stays out of
  request logs. A cookie would go to every port of 127.0.0.1.
- The browser is started with a code that works once, within two minutes. Other users can read a
  command line.
- The Content Security Policy allows only the node's files, and Trusted Types forbid HTML strings.
  Markup in a memory, name or comment stays text.

The page is plain ES modules, with no build step. The node reads them when it opens the port.
`page.js` keeps every view current. Views draw memories and links only through `entry.js`, and a
result's notices through `notices.js`.

The browser tests need `chromium` on PATH, and their graph.png is the README's picture:

    DASHBOARD_SCREENSHOTS=/tmp/screenshots pytest -m slow tests/server/dashboard

Diagrams use Cytoscape.js 3.35.1 (MIT), which is one file, includes layouts and draws labels on a
canvas. `static/vendor` holds the unmodified cytoscape.esm.min.mjs and the licence from `npm pack
cytoscape`. To update it, replace both files, the version above and this SHA-256, which a test
checks:

    cddcd342a18b4242c29a3dfefd3aaf26997f1fa99cd4324dca9141cac7bb4321
"""
