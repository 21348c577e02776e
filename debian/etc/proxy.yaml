# Settings of quoll-proxy.service. The keys are the flags of 'quoll proxy --help'.
zk: 127.0.0.1:2181
http-listen: 127.0.0.1:8083
#map: [15432=db.shop:sql]
# Without a route to the pods, use load balancers and node ports.
#outside-addresses: true
