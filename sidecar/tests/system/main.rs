//! The tests of the `muster` binary that need root or other programs. `tests/run system` runs them.

mod access;
#[path = "../cli/check_cases.rs"]
mod check_cases;
mod https;
mod owners;
mod rights;
#[path = "../cli/seccomp.rs"]
mod seccomp;
mod socket;
mod supervisor;
mod unit;
