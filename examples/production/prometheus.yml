# Scrapes each member directly, and evaluates the rules of ../prometheus/alerts.yml.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: muster
    scheme: https
    tls_config: {ca_file: ca.pem}
    authorization: {credentials_file: ../secrets/prometheus.key}
    static_configs:
      - targets: ["127.0.2.11:8848", "127.0.2.12:8848", "127.0.2.13:8848"]
