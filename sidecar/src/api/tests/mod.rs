//! Tests of the API through a real UNIX socket, backed by a small in-memory cluster.

mod access;
mod agreed;
mod apps;
mod bounds;
mod calls;
mod delivery;
mod events;
mod http;
mod keys;
mod ledgers;
mod locks;
mod openapi;
mod read_routes;
mod shard_calls;
mod shards;
mod waiting;
mod write_routes;
