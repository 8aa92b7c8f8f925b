//! libmuster: the C library, with a client for the local agent and an embedded agent. The C API is
//! in `exports`, from which the header `include/muster.h` is generated.
//!
//! Start with `muster_client_open`, and then call `muster_client_members`, `muster_client_watch`
//! or `muster_client_attach`. `muster_agent_start` runs a member in your process.
//!
//! Unsafe code is confined to four modules: `guard`, which checks the arguments of every exported
//! function; `exports`, where its macro expands; `text`, which reads C strings; and `waiting`.

mod agent;
mod attached;
mod client;
mod deadline;
mod document;
mod exports;
mod failure;
mod guard;
mod handles;
mod lines;
mod options;
mod origin;
mod stream;
mod text;
mod waiting;
