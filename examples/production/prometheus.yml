# Scrapes the service, and evaluates its alerting rules. To be notified of the alerts, add your Alertmanager:
# https://prometheus.io/docs/prometheus/latest/configuration/configuration/#alertmanager_config
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: mailer # If you change it, change it in the rule ServiceIsDown too.
    static_configs:
      - targets: ["localhost:8081"] # The address of -admin.
