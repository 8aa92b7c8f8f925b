"""The harness of all tests and benchmarks in Python: agents, hosts in network namespaces, faults and waiting."""
