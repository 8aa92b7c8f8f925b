//! A program written against an earlier release still compiles: each release has a file that uses
//! all that it offered. `tests/compat/promises --take` writes them.

#![allow(
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    deprecated,
    drop_bounds,
    elided_lifetimes_in_paths,
    unused,
    reason = "it only names what there is"
)]

mod b37cedb {
    include!("releases/b37cedb/rust.txt");
}

mod f5cd31d7 {
    include!("releases/f5cd31d7/rust.txt");
}

mod fcad40cd {
    include!("releases/fcad40cd/rust.txt");
}

mod v17fd188c {
    include!("releases/17fd188c/rust.txt");
}

mod v325d1d3a {
    include!("releases/325d1d3a/rust.txt");
}

mod e04efb30 {
    include!("releases/e04efb30/rust.txt");
}
