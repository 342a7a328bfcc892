apiVersion: v2
name: erlmcp
description: A partition-tolerant MCP gateway
type: application
# tools/chart.py copies both versions from meson.build.
version: 0.12.0
appVersion: "0.12.0"
kubeVersion: ">=1.27.0-0"
