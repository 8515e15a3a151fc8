# Scrapes the three nodes of ../three-nodes, and the instances that are registered there.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: muster
    # For Nacos's dashboards and alerts, in addition to Muster's own:
    # metrics_path: /nacos/actuator/prometheus
    # With logins:
    # authorization: {credentials_file: prometheus.key}
    static_configs:
      - targets: ["127.0.0.1:8848", "127.0.0.1:8858", "127.0.0.1:8868"]

  - job_name: applications
    http_sd_configs:
      - url: http://127.0.0.1:8848/nacos/prometheus
        refresh_interval: 15s
        # With logins. Keep it here: at the level of the job, the key would be sent to the applications.
        # authorization: {type: Bearer, credentials_file: prometheus.key}
    relabel_configs:
      # Scrapes only the instances that ask for it with the metadata prometheus.scrape=true.
      - {source_labels: [prometheus_scrape], regex: "true", action: keep}
      - {source_labels: [__meta_nacos_namespace], target_label: namespace}
      - {source_labels: [__meta_nacos_service], target_label: service}
