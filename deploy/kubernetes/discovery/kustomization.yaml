# Copies this cluster's Services to ZooKeeper and serves them by DNS.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [sync.yaml, dns.yaml]
