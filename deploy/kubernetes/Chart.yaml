apiVersion: v2
name: quoll
description: A ZooKeeper-compatible ensemble of Quoll servers
version: 0.1.0
