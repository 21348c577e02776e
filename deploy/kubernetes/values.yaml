# Empty values keep the defaults of ensemble.yaml.
image: # registry.example.org/quoll:0.1.0
replicas: # 3
storage: # 10Gi per server
resources: # {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 1Gi}}
