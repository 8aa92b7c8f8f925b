//! A program written against an earlier release still compiles: each release has a file that uses
//! all that it offered. `tests/promises --take` writes them.

#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    deprecated,
    drop_bounds,
    unused,
    reason = "it only names what there is"
)]
mod b37cedb {
    include!("../../tests/golden/b37cedb/swim.txt");
}

#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    deprecated,
    drop_bounds,
    unused,
    reason = "it only names what there is"
)]
mod f5cd31d7 {
    include!("../../tests/golden/f5cd31d7/swim.txt");
}
