"""What tests/chaos runs: a cluster, its programs, faults, and a checker of what the programs saw."""
