//! Strings that are lent to C. A handle owns them, and they are valid for as long as it is.

#![allow(unsafe_code, reason = "C strings are raw pointers")]

use std::ffi::{CStr, CString, c_char};
use std::ptr;

/// A C string. Input that contains a NUL byte is truncated there.
#[derive(Debug, Default)]
pub(crate) struct Text(CString);

impl Text {
    pub(crate) fn new(text: impl Into<Vec<u8>>) -> Text {
        let mut bytes = text.into();
        if let Some(end) = bytes.iter().position(|&byte| byte == 0) {
            bytes.truncate(end);
        }
        Text(CString::new(bytes).unwrap_or_default())
    }

    pub(crate) fn as_ptr(&self) -> *const c_char {
        self.0.as_ptr()
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.to_str().unwrap_or_default()
    }
}

/// Binary data followed by a NUL byte, so that C can also read it as a string.
#[derive(Debug)]
pub(crate) struct Content(Vec<u8>);

impl Content {
    pub(crate) fn new(bytes: impl Into<Vec<u8>>) -> Content {
        let mut bytes = bytes.into();
        bytes.push(0);
        Content(bytes)
    }

    pub(crate) fn as_ptr(&self) -> *const c_char {
        self.0.as_ptr().cast()
    }

    /// The data as a string, or the empty string if it is not UTF-8.
    pub(crate) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0[..self.len()]).unwrap_or_default()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len() - 1
    }
}

impl From<Content> for Text {
    fn from(mut content: Content) -> Text {
        content.0.pop();
        Text::new(content.0)
    }
}

/// A pointer to the string, or NULL.
pub(crate) fn pointer(text: Option<&Text>) -> *const c_char {
    text.map_or(ptr::null(), Text::as_ptr)
}

/// Borrows a string argument from C.
///
/// # Safety
/// `text` must be NULL, or point to a NUL-terminated string that is not modified during `'a`.
pub(crate) unsafe fn borrowed<'a>(text: *const c_char) -> Option<&'a CStr> {
    // SAFETY: the pointer is not NULL, and the caller guarantees the rest.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) })
}
