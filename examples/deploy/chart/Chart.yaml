apiVersion: v2
name: muster
description: A Nacos-compatible service registry and configuration centre
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.25.0-0"
