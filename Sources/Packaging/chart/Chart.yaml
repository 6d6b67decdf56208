apiVersion: v2
name: martlet
description: An etcd v3 cluster whose members manage themselves
type: application
version: 0.8.0
appVersion: 0.8.0
keywords: [etcd, key-value, raft]
