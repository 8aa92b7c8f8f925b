//! Sets the shared library's soname, and prevents it from being unloaded. Also writes the header's
//! declarations to the place where maturin reads them for the Python package, because maturin's own
//! header generator does not expand macros.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const HEADER: &str = "include/muster.h";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed={HEADER}");
    let major = env::var("CARGO_PKG_VERSION_MAJOR").unwrap_or_default();
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libmuster.so.{major}");
    // Handles may be freed after `dlclose`, as when Python exits, and an agent's threads run the
    // library's code until the process exits.
    println!("cargo::rustc-cdylib-link-arg=-Wl,-z,nodelete");
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    let platform = env::var("TARGET").unwrap_or_default();
    match write_declarations(Path::new(HEADER), &out, &platform) {
        // Write the file again if it is deleted.
        Ok(path) => println!("cargo::rerun-if-changed={}", path.display()),
        // Only the Python package needs the file.
        Err(error) => println!("the Python package cannot be built: {error}"),
    }
}

/// Writes the declarations to `header.h` in Cargo's target directory. Without that file, maturin
/// silently builds a package that cannot be imported.
pub(crate) fn write_declarations(header: &Path, out: &Path, platform: &str) -> io::Result<PathBuf> {
    let target = target_folder(out, platform);
    let target = target.ok_or_else(|| io::Error::other("OUT_DIR is not in a target directory"))?;
    let path = target.join("header.h");
    fs::write(&path, declarations(&fs::read_to_string(header)?))?;
    // Copy the source's timestamp: Cargo would take a newer one for a change, and rebuild.
    let modified = fs::metadata(header)?.modified()?;
    fs::File::options()
        .write(true)
        .open(&path)?
        .set_modified(modified)?;
    Ok(path)
}

/// Finds the target directory from the path alone, because its contents depend on the tool that
/// created it. `out` is `PROFILE/build/...` below it, or `PLATFORM/PROFILE/build/...` with
/// `--target`.
fn target_folder<'a>(out: &'a Path, platform: &str) -> Option<&'a Path> {
    let build = out.ancestors().find(|folder| folder.ends_with("build"))?;
    let folder = build.parent()?.parent()?;
    match !platform.is_empty() && folder.ends_with(platform) {
        true => folder.parent(),
        false => Some(folder),
    }
}

/// The header without its preprocessor directives and C++ sections.
fn declarations(header: &str) -> String {
    let mut plain = String::new();
    let mut is_for_cpp = false;
    for line in header.lines() {
        match line.trim_start() {
            line if line.starts_with("#ifdef __cplusplus") => is_for_cpp = true,
            line if line.starts_with("#endif") => is_for_cpp = false,
            line if line.starts_with('#') || is_for_cpp => {}
            _ => {
                plain.push_str(line);
                plain.push('\n');
            }
        }
    }
    plain
}
