apiVersion: v2
name: muster
description: Cluster membership, failure detection and locks, with one agent per node or per pod
type: application
version: 0.8.0
appVersion: 0.8.0
# Native sidecars are enabled by default from this version on.
kubeVersion: ">=1.29.0-0"
keywords: [membership, failure-detection, leader-election, locks, service-discovery]
