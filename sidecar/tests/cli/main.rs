//! End-to-end tests of the `muster` binary: its commands, their output and their errors.
//!
//! They need only `cc`, `sh` and coreutils. Tests that need more belong in `../system`.

mod attach;
mod calls;
mod check_cases;
mod checks;
mod client;
mod commands;
mod consul;
mod cron;
mod data_dir;
mod dev;
mod dev_json;
mod downgrade;
mod embedded;
mod failover_example;
mod handles;
mod health;
mod history;
mod idle;
mod join;
mod keys;
mod killed;
mod leave;
mod ledgers;
mod locks;
mod many_locks;
mod old_kernel;
mod pair;
mod problems;
mod release_0_1;
mod reload;
mod reset;
mod rtt;
mod screen;
mod seccomp;
mod services;
mod settings;
mod shard_runner;
mod shards;
mod simulate;
mod socket;
mod steering;
mod timing;
mod tool;
mod watch;
