//! Tests both clients against a scripted mock agent. The tests against a real agent are in
//! `sidecar/tests/cli/client.rs`.

mod answers;
mod apps;
mod events;
mod handles;
mod lines;
mod old_agents;
mod peer;
mod resume;
mod reuse;
mod shards;
