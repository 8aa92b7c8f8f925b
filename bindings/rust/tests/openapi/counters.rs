//! The counters in `GET /v1/status`. This expands the core's own tables, so that the generator does
//! not depend on the core.

#![expect(dead_code, reason = "the structs exist only for their schemas")]

use schemars::JsonSchema;

macro_rules! stats {
    ($(#[$doc:meta] $field:ident $(as $unit:ident $metric:literal)?,)*) => {
        /// Counters since the agent started. They never decrease.
        #[derive(JsonSchema)]
        pub(crate) struct Stats {
            $(#[$doc] $field: u64,)*
            /// Dropped input, by reason.
            dropped: Dropped,
        }
    };
}

macro_rules! counters {
    (
        $(#[$about:meta])* $name:ident as $label:literal {
            $($(#[$doc:meta])* $field:ident $words:literal,)*
        }
    ) => {
        $(#[$about])*
        #[derive(JsonSchema)]
        struct $name {
            $($(#[$doc])* $field: u64,)*
        }
    };
}

include!("../../../../swim/src/wire/stats/tables.rs");
