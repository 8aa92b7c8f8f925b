//! Whole clusters in virtual time. Each file is a theme, each test a behaviour.
//!
//! `MUSTER_SIM_SEED=7` runs one seed only (`7..900` many), `MUSTER_SIM_TRACE=1000` prints the last
//! lines of the trace of a test that fails.

#![allow(clippy::disallowed_macros, reason = "tests print what they measure")]

mod apps;
#[cfg(feature = "fuzz")]
mod bytes;
mod calls;
mod cost;
mod crashes;
mod detection_time;
mod encryption;
mod experiments;
mod failover;
mod formation;
mod gossip;
mod joining;
mod keys;
mod kubernetes;
mod latency;
mod lateness;
mod leaving;
mod ledgers;
mod links;
mod locks;
mod malicious;
mod names;
mod outages;
mod outcomes;
mod partitions;
mod preformed;
mod quorum_events;
mod releases;
mod replay;
mod services;
mod shards;
mod simulated_faults;
mod storage;
mod support;
mod swarm;
mod tolerance;
mod verdicts;
mod verdicts_under_faults;
