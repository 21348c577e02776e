# Settings of quoll-dns.service. The keys are the flags of 'quoll dns --help'.
zk: 127.0.0.1:2181
http-listen: 127.0.0.1:8082
dns-listen: 127.0.0.1:1053
# Without a route to the pods, use load balancers and node ports.
#outside-addresses: true
