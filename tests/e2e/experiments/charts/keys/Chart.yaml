apiVersion: v2
name: keys
description: One member of etcd, whose pod is replaced by each upgrade.
version: 1.0.0
