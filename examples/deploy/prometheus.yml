# Scrapes a node that has `http = "127.0.0.1:7480"` in its config.toml.
# Paths are relative to this file. docs/operate/production.md shows how to create the token.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # A token is valid on one node only, so add a job for each node. The alerts need job="hive".
  - job_name: hive-node-1
    authorization:
      credentials_file: hive.token
    static_configs:
      - targets: ["127.0.0.1:7480"]
        labels:
          job: hive
