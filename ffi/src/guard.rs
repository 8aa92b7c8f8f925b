//! The guard around every exported function. It turns NULL pointers, invalid UTF-8 and panics into
//! statuses.
//!
//! [`export!`] is the only way to export a function. It passes each argument through [`Argument`],
//! so that none can be used unchecked, and catches panics in the body.

#![allow(unsafe_code, reason = "exported functions take raw pointers from C")]

use std::ffi::{CStr, c_char, c_void};
use std::mem::MaybeUninit;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;
use std::slice;

use crate::failure::{Failure, Status};
use crate::options::{Given, Options};
use crate::text::{Text, borrowed};

/// The `muster_error` of the C API.
#[derive(Debug)]
pub struct Error {
    pub(crate) status: Status,
    pub(crate) message: Text,
    pub(crate) problem: Option<Text>,
    pub(crate) http_status: u16,
    pub(crate) is_not_done: bool,
}

/// An out-parameter through which a handle is returned.
pub(crate) type Out<'a, T> = Option<&'a mut MaybeUninit<*mut T>>;

/// An out-parameter that is known not to be NULL.
pub(crate) struct OutPointer<'a, T>(&'a mut MaybeUninit<*mut T>);

/// A string argument, which may be NULL.
pub(crate) struct StringArgument<'a> {
    name: &'static str,
    text: Option<&'a CStr>,
}

/// A pointer to binary data, which may be NULL. The length is a separate argument.
pub(crate) struct BytesArgument {
    name: &'static str,
    first: *const c_void,
}

/// A type that an exported function may take as an argument.
pub(crate) trait Argument {
    type Checked;

    /// Validates the argument, and converts it to the type that the function's body sees.
    ///
    /// # Safety
    /// The caller must follow the rules in the header: a pointer that is not NULL must point to a
    /// valid object, which is not modified during the call.
    unsafe fn check(self, name: &'static str) -> Result<Self::Checked, Failure>;
}

/// The value that a getter returns if an argument is invalid or it panics.
pub(crate) trait Fallback {
    const FALLBACK: Self;
}

/// Defines exported functions. A function that returns `Status` gets an additional `error`
/// argument, and its body returns a `Result`. Any other function returns its body's value, or
/// [`Fallback`] if an argument is NULL.
macro_rules! export {
    () => {};
    (
        $(#[$doc:meta])*
        fn $name:ident($($arg:ident: $type:ty),* $(,)?) -> Status $body:block
        $($rest:tt)*
    ) => {
        $(#[$doc])*
        ///
        /// `error` may be NULL. Otherwise `*error` is set to NULL or to an error object, which the
        /// caller frees with `muster_error_free`.
        ///
        /// # Safety
        /// Pointers must follow the rules at the top of `muster.h`.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name(
            $($arg: $type,)*
            error: $crate::guard::Out<'_, $crate::guard::Error>,
        ) -> $crate::failure::Status {
            $crate::guard::with_status(error, || {
                // SAFETY: the caller of the exported function guarantees it.
                $(let $arg = unsafe {
                    $crate::guard::Argument::check($arg, stringify!($arg))
                };)*
                // Fail only now, when every result has been set to NULL.
                $(let $arg = $arg?;)*
                $body
            })
        }
        $crate::guard::export! { $($rest)* }
    };
    (
        $(#[$doc:meta])*
        fn $name:ident($($arg:ident: $type:ty),* $(,)?) -> $out:ty $body:block
        $($rest:tt)*
    ) => {
        $(#[$doc])*
        ///
        /// # Safety
        /// Pointers must follow the rules at the top of `muster.h`.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name($($arg: $type),*) -> $out {
            $crate::guard::with_value(|| {
                // SAFETY: the caller of the exported function guarantees it.
                $(let $arg = unsafe {
                    $crate::guard::Argument::check($arg, stringify!($arg))
                }?;)*
                Ok($body)
            })
        }
        $crate::guard::export! { $($rest)* }
    };
}
pub(crate) use export;

/// Runs a body that can fail, and converts its result or panic to a status and an error object.
pub(crate) fn with_status(
    error: Out<'_, Error>,
    body: impl FnOnce() -> Result<(), Failure>,
) -> Status {
    let result = match catch_unwind(AssertUnwindSafe(body)) {
        Ok(result) => result,
        Err(_) => Err(Failure::new(
            Status::Panic,
            "internal error in libmuster: free the handle and continue, and please report the \
             error",
        )),
    };
    let status = result
        .as_ref()
        .err()
        .map_or(Status::Ok, |failure| failure.status);
    if let Some(error) = error {
        let failed = result.err().filter(|_| !has_no_error_object(status));
        let value = failed.map(|failure| Box::into_raw(Box::new(Error::new(failure))));
        error.write(value.unwrap_or(ptr::null_mut()));
    }
    status
}

/// Whether the status has no error object. A polling loop would otherwise have to free one on every
/// call.
fn has_no_error_object(status: Status) -> bool {
    matches!(
        status,
        Status::Ok | Status::Again | Status::Timeout | Status::Interrupted | Status::Ended
    )
}

/// Runs a getter's body, which can fail only because of an invalid argument.
pub(crate) fn with_value<T: Fallback>(body: impl FnOnce() -> Result<T, Failure>) -> T {
    match catch_unwind(AssertUnwindSafe(body)) {
        Ok(Ok(value)) => value,
        Ok(Err(_)) | Err(_) => T::FALLBACK,
    }
}

impl Error {
    fn new(failure: Failure) -> Error {
        let problem = failure.problem.as_ref();
        Error {
            status: failure.status,
            problem: problem.map(|problem| Text::new(&*problem.kind)),
            http_status: problem.map_or(0, |problem| problem.http_status),
            is_not_done: problem.is_some_and(|problem| problem.is_not_done),
            message: Text::new(failure.message),
        }
    }
}

impl<T> OutPointer<'_, T> {
    /// Transfers ownership of the value to C.
    pub(crate) fn put(self, value: T) {
        self.0.write(Box::into_raw(Box::new(value)));
    }
}

impl<'a> StringArgument<'a> {
    pub(crate) fn required(self) -> Result<&'a str, Failure> {
        let name = self.name;
        self.optional()?.ok_or_else(|| Failure::null(name))
    }

    /// A string that becomes a path segment. It must not be empty, which would select another
    /// route.
    pub(crate) fn non_empty(self) -> Result<&'a str, Failure> {
        let name = self.name;
        match self.required()? {
            "" => Err(Failure::empty(name)),
            text => Ok(text),
        }
    }

    pub(crate) fn optional(self) -> Result<Option<&'a str>, Failure> {
        let text = self.text.map(CStr::to_str).transpose();
        text.map_err(|_| Failure::not_utf8(self.name))
    }
}

impl BytesArgument {
    /// Borrows `length` bytes, or returns `None` if the pointer is NULL and `length` is 0.
    pub(crate) fn bytes(self, length: usize) -> Result<Option<&'static [u8]>, Failure> {
        if self.first.is_null() {
            return match length {
                0 => Ok(None),
                _ => Err(Failure::null(self.name)),
            };
        }
        if isize::try_from(length).is_err() {
            let name = self.name;
            return Err(Failure::invalid(format!(
                "{length} is not a valid length for the argument {name:?}: pass its size in bytes"
            )));
        }
        // SAFETY: the C caller guarantees the length, and no function keeps the slice after it
        // returns.
        Ok(Some(unsafe {
            slice::from_raw_parts(self.first.cast(), length)
        }))
    }
}

/// Lends C a pointer to a part of a handle, or NULL.
pub(crate) fn lend<T>(part: Option<&T>) -> *const T {
    part.map_or(ptr::null(), ptr::from_ref)
}

/// A type that C sees only as an opaque handle.
pub(crate) trait Opaque {}

impl<'a, T: Opaque> Argument for Option<&'a T> {
    type Checked = &'a T;

    unsafe fn check(self, name: &'static str) -> Result<&'a T, Failure> {
        self.ok_or_else(|| Failure::null(name))
    }
}

impl<'a, T> Argument for Option<&'a mut MaybeUninit<*mut T>> {
    type Checked = OutPointer<'a, T>;

    unsafe fn check(self, name: &'static str) -> Result<OutPointer<'a, T>, Failure> {
        let place = self.ok_or_else(|| Failure::null(name))?;
        // After a failure, the caller can then safely free the result.
        place.write(ptr::null_mut());
        Ok(OutPointer(place))
    }
}

/// The argument of a `_free` function, which may be NULL.
impl<T: Opaque> Argument for Option<Box<T>> {
    type Checked = Option<Box<T>>;

    unsafe fn check(self, _: &'static str) -> Result<Option<Box<T>>, Failure> {
        Ok(self)
    }
}

impl Argument for *const c_char {
    type Checked = StringArgument<'static>;

    unsafe fn check(self, name: &'static str) -> Result<StringArgument<'static>, Failure> {
        // SAFETY: the caller guarantees it, and no function keeps the string after it returns.
        let text = unsafe { borrowed(self) };
        Ok(StringArgument { name, text })
    }
}

impl Argument for *const c_void {
    type Checked = BytesArgument;

    unsafe fn check(self, name: &'static str) -> Result<BytesArgument, Failure> {
        Ok(BytesArgument { name, first: self })
    }
}

/// Options, or NULL for the defaults.
impl Argument for *const Options {
    type Checked = Given;

    unsafe fn check(self, _: &'static str) -> Result<Given, Failure> {
        // SAFETY: the caller guarantees it.
        let options = unsafe { self.as_ref() };
        Ok(options.map(Options::given).unwrap_or_default())
    }
}

macro_rules! plain {
    ($($type:ty = $fallback:expr),* $(,)?) => {
        $(impl Argument for $type {
            type Checked = $type;

            unsafe fn check(self, _: &'static str) -> Result<$type, Failure> {
                Ok(self)
            }
        }

        impl Fallback for $type {
            const FALLBACK: $type = $fallback;
        })*
    };
}
plain! {
    i32 = -1, i64 = -1, u8 = 0, u16 = 0, u32 = u32::MAX, u64 = 0, usize = 0, bool = false, () = (),
    f64 = 0.0,
}

impl<T> Fallback for *mut T {
    const FALLBACK: *mut T = ptr::null_mut();
}

impl<T> Fallback for *const T {
    const FALLBACK: *const T = ptr::null();
}

impl Argument for Status {
    type Checked = Status;

    unsafe fn check(self, _: &'static str) -> Result<Status, Failure> {
        Ok(self)
    }
}
