"""The parts of tests/system/shards/run. They use the hosts and the reporting of `service_checks`."""
