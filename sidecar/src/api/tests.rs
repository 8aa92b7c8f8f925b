//! Tests of the API through a real UNIX socket, backed by a small in-memory cluster.

mod agreed;
mod apps;
mod bounds;
mod calls;
mod changing;
mod description;
mod http;
mod keys;
mod ledgers;
mod locks;
mod reading;
mod streaming;
mod waiting;
