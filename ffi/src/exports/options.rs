use std::ffi::c_char;

use crate::guard::{Out, export};
use crate::options::Options;

export! {
    /// Creates an empty set of options. Every function that takes options copies them, accepts NULL
    /// for the defaults, and rejects an option that does not apply to it.
    fn muster_options_new(options: Out<'_, Options>) -> Status {
        options.put(Options::default());
        Ok(())
    }

    /// Sets a `MUSTER_OPTION_` that is text. The last value counts, unless it is repeatable.
    fn muster_options_set_text(
        options: Option<&Options>,
        option: i32,
        value: *const c_char,
    ) -> Status {
        options.set_text(option, value.required()?)
    }

    /// Sets a `MUSTER_OPTION_` that is a number. The last value counts.
    fn muster_options_set_number(options: Option<&Options>, option: i32, value: u64) -> Status {
        options.set_number(option, value)
    }

    /// Frees options. Accepts NULL.
    fn muster_options_free(options: Option<Box<Options>>) -> () {
        drop(options);
    }
}
