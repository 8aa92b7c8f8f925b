#![doc = include_str!("../README.md")]
//!
//! ## Source
//!
//! The C API is in `exports`, from which the header `include/muster.h` is generated.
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
