# Forwards ports to Services that exist only in ZooKeeper, such as another cluster's. Set --map in proxy.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [proxy.yaml]
