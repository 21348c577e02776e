# Settings of quoll-xds.service. The keys are the flags of 'quoll xds --help'.
zk: 127.0.0.1:2181
http-listen: 127.0.0.1:8084
xds-listen: 127.0.0.1:18000
# Without a route to the pods, use load balancers and node ports.
#outside-addresses: true
