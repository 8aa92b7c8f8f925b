"""The parts of tests/shards. They use the hosts and the reporting of `service_checks`."""
