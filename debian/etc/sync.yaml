# Settings of quoll-sync.service. The keys are the flags of 'quoll sync --help'.
zk: 127.0.0.1:2181
http-listen: 127.0.0.1:8081
# The cluster to sync. The user quoll must be able to read this file.
#kubeconfig: /etc/quoll/kubeconfig
# Prefer the nodes' public addresses for node ports.
#node-address: external
