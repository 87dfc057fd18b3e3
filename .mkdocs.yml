# The manual as a site: mkdocs serve -f .mkdocs.yml
site_name: hive
site_dir: build/site
strict: true
exclude_docs: |
  *.py
  __pycache__/
not_in_nav: | # pages that moved, and whose old paths released messages print
  /*.md
hooks: [docs/site_links.py]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  font: false # no requests to other hosts
  features: [navigation.tabs, navigation.footer, content.code.copy]
extra_css: [site.css]
markdown_extensions:
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # as on GitHub
nav:
  - index.md
  - Start:
      - start/getting-started.md
      - start/two-organisations.md
      - start/concepts.md
      - start/offline.md
  - Build agents:
      - agents/memories.md
      - agents/keys.md
      - agents/scopes.md
      - agents/knowledge-graph.md
      - agents/import.md
      - agents/search.md
      - agents/models.md
      - agents/reach.md
      - agents/watch.md
      - agents/coordination.md
      - agents/evidence.md
      - agents/lineage.md
      - agents/hosts.md
      - agents/teams.md
      - agents/mcp.md
      - agents/python-api.md
      - agents/http-api.md
      - agents/frameworks.md
      - agents/credentials.md
      - agents/workloads.md
      - agents/own-key.md
  - Operate:
      - operate/production.md
      - operate/federation.md
      - operate/root-holders.md
      - operate/leaving.md
      - operate/ceremonies.md
      - operate/moving.md
      - operate/governance.md
      - operate/deployment.md
      - operate/firewalls.md
      - operate/operations.md
      - operate/dashboard.md
      - operate/durability.md
      - operate/postgres.md
      - operate/key-custody.md
      - operate/encryption.md
      - operate/backup.md
      - operate/recovery.md
      - operate/cut-off.md
      - operate/upgrading.md
      - operate/capacity.md
  - Compliance:
      - compliance/compliance.md
      - compliance/access.md
      - compliance/policies.md
      - compliance/audit.md
      - compliance/erasure.md
      - compliance/subject-requests.md
      - compliance/garbage-collection.md
      - compliance/aggregates.md
  - Simulate:
      - simulate/run.md
      - simulate/write.md
      - simulate/sweep.md
      - simulate/sizes.md
  - Reference:
      - reference/cli.md
      - reference/api.md
      - reference/configuration.md
      - Build agents:
          - reference/memories.md
          - reference/ranking.md
          - reference/models.md
          - reference/graph.md
          - reference/evidence.md
          - reference/coordination.md
          - reference/import.md
          - reference/reach.md
          - reference/outbox.md
          - reference/mcp.md
          - reference/hosts.md
          - reference/clients.md
          - reference/credentials.md
      - Operate:
          - reference/membership.md
          - reference/renewal.md
          - reference/moving.md
          - reference/governance.md
          - reference/deployment.md
          - reference/pools.md
          - reference/durability.md
          - reference/postgres.md
          - reference/custody.md
          - reference/standbys.md
          - reference/recovery.md
          - reference/revocation.md
          - reference/compatibility.md
          - reference/upgrade-notes.md
      - Compliance:
          - reference/access.md
          - reference/policies.md
          - reference/audit.md
          - reference/erasure.md
          - reference/subject-requests.md
          - reference/aggregates.md
      - reference/limits.md
      - reference/formats.md
      - reference/verification.md
      - reference/datagrams.md
      - reference/glossary.md
  - Internals:
      - internals/architecture.md
      - internals/security.md
      - internals/attacks.md
      - internals/decisions.md
      - internals/simulation.md
      - internals/benchmarks.md
      - internals/contributing.md
