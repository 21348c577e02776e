"""What the tests and benchmarks share: servers, clients, peers and waiting for conditions."""
