//! Tests of the arbitration: tables for the pure rules, scenarios in virtual time, and random
//! input.

mod accusers;
mod cuts;
mod early;
mod failure_kinds;
mod gray;
mod harness;
mod limits;
mod mass_removal;
mod random_input;
mod readmission;
mod weights;
