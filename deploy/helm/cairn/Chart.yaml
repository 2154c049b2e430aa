apiVersion: v2
name: cairn
description: A replicated key-value store for configuration, locks and leader election, with the etcd v3 API
keywords: [etcd, raft, key-value]
kubeVersion: ">=1.30.0-0"
version: 0.0.0  # the release workflow sets it, and the image in values.yaml
