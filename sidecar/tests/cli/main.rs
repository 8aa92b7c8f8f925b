//! End-to-end tests of the `muster` binary: its commands, their output and their errors.

mod attach;
mod calls;
mod client;
mod commands;
mod data_dir;
mod dev;
mod harness;
mod join;
mod keys;
mod killed;
mod leave;
mod ledgers;
mod locks;
mod many_locks;
mod old_kernel;
mod release_0_1;
mod reload;
mod screen;
mod services;
mod settings;
mod shard_runner;
mod simulate;
mod supervisor;
mod terminal;
mod watch;
