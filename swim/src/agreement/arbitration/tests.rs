//! Tests of the arbitration: tables for the pure rules, scenarios in virtual time, and random
//! input.

mod accusing;
mod bench;
mod cuts;
mod gray;
mod guard;
mod limits;
mod monkey;
mod readmitting;
mod silences;
mod weighing;
