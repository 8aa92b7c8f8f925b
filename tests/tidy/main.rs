//! Repository checks that the compiler and the linters do not cover.

mod docs;
mod files;
mod layout;
mod source;
mod version;
