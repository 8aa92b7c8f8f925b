//! Both clients against an agent that answers oddly. Beside a real one they are in
//! `sidecar/tests/cli/client.rs`.

mod answers;
mod apps;
mod events;
mod lines;
mod peer;
mod resume;
