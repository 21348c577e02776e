apiVersion: v2
name: quoll
description: A ZooKeeper-compatible ensemble, and Kubernetes service discovery through it
version: 0.10.0
appVersion: "0.10.0"
