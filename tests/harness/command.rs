//! Runs the binary under test, and other commands, to completion.

use std::env;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// The `muster` binary under test: `MUSTER_BIN`, or else the one in this test's target directory.
///
/// Panics if there is none.
pub fn muster_binary() -> PathBuf {
    // `Path::is_file` needs statx(2), which the tests of old kernels deny.
    let exists = |path: &PathBuf| File::open(path).is_ok();
    if let Some(path) = env::var_os("MUSTER_BIN") {
        let path = PathBuf::from(path);
        assert!(
            exists(&path),
            "MUSTER_BIN is {}, which cannot be opened",
            path.display()
        );
        return path;
    }
    let test = env::current_exe().expect("the kernel knows the path of a running program");
    let nearby = test
        .ancestors()
        .skip(1)
        .take(2)
        .map(|folder| folder.join("muster"))
        .find(exists);
    nearby.unwrap_or_else(|| {
        panic!(
            "no `muster` near {}: build it with `cargo build -p muster-cluster`, or set MUSTER_BIN",
            test.display()
        )
    })
}

/// A `muster` command without the settings in the test's environment.
pub fn muster(arguments: &[&str]) -> Command {
    let mut command = Command::new(muster_binary());
    isolate(&mut command).args(arguments);
    command
}

/// Hides the test's standard input and `MUSTER_*` variables from a command.
pub fn isolate(command: &mut Command) -> &mut Command {
    for (name, _) in env::vars_os() {
        if name.to_string_lossy().starts_with("MUSTER_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null())
}

/// Runs a command to completion.
pub fn output(command: &mut Command) -> Output {
    let output = command.output();
    output.unwrap_or_else(|error| panic!("{command:?}: {error}"))
}

/// Runs a command that may fail, and returns its standard output.
///
/// # Errors
/// All its output and its exit status.
pub fn attempt(command: &mut Command) -> Result<String, String> {
    let Output {
        status,
        stdout,
        stderr,
    } = output(command);
    let [stdout, stderr] = [&stdout, &stderr].map(|bytes| String::from_utf8_lossy(bytes));
    match status.success() {
        true => Ok(stdout.into_owned()),
        false => Err(format!("{stdout}{stderr}({status})")),
    }
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub fn stdout(command: &mut Command) -> String {
    match attempt(command) {
        Ok(printed) => printed,
        Err(why) => panic!("{command:?} failed:\n{why}"),
    }
}

/// Compiles C source code to the file `built`.
pub fn compile(source: &str, flags: &[&str], built: &Path) {
    let file = built.with_extension("c");
    fs::write(&file, source).expect("the test's folder can be written");
    let mut compiler = Command::new("cc");
    compiler
        .args(["-Wall", "-Werror", "-o"])
        .args([built, &file]);
    stdout(compiler.args(flags));
}

/// Runs a command with a script as its input. Panics with its standard error if it fails.
pub(crate) fn feed(command: &mut Command, script: &str) {
    let piped = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = piped
        .spawn()
        .unwrap_or_else(|error| panic!("{error}: {command:?}"));
    let mut stdin = child.stdin.take().expect("standard input is a pipe");
    // If the command exits early, its standard error explains why.
    let _ = stdin.write_all(script.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().expect("the child was started");
    let words = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{command:?}: {}: {words}\n{script}",
        output.status
    );
}
