//! libmuster: the C library, with a client for the local agent and an embedded agent. The C API is
//! in `exports`, from which the header `include/muster.h` is generated.
//!
//! ```c
//! muster_client *client; muster_lock *lock; muster_error *error;
//! if (!muster_client_open(NULL, 0, &client, &error) &&
//!     !muster_client_request_lock(client, "scheduler", NULL, &lock, &error) &&
//!     !muster_lock_wait(lock, -1, &error))
//!     while (muster_lock_is_held(lock)) lead(muster_lock_token(lock));
//! ```
//!
//! `muster_agent_start` runs a member in your process.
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
