//! After `ffi/install`, either programs can load the library, or the script has printed what to do.
//!
//! Each test has a mount namespace with an empty `/etc`, and so a loader cache of its own.

use std::process::Command;

use muster_tests::stdout;
use tempfile::TempDir;

/// Builds a small stand-in for the library, and makes the loader search `searched/lib`.
const BEFORE: &str = r#"
    mount -t tmpfs tmpfs /etc
    [ ! -d /var/cache/ldconfig ] || mount -t tmpfs tmpfs /var/cache/ldconfig
    echo "$PWD/searched/lib" >/etc/ld.so.conf
    echo 'void muster_agent_free(void) {}' | gcc -fPIC -c -x c - -o stub.o
    ar rc libmuster.a stub.o
    install="ffi/install --built ."
"#;

/// Links a program with the installed library, and reports whether it starts.
const AFTER: &str = r#"
    library=$(find . -name libmuster.so)
    echo 'void muster_agent_free(void); int main(void) { muster_agent_free(); }' >program.c
    gcc program.c -L"${library%/*}" -lmuster -o program
    if ./program; then echo "the program starts"; fi
    if [ -e /etc/ld.so.cache ]; then echo "the cache was written"; fi
"#;

/// Runs a shell command as root of new namespaces, and returns all that was printed.
fn install(command: &str) -> String {
    let folder = TempDir::new().expect("write temporary files");
    // In a user namespace, root cannot read a checkout in another user's private directory.
    stdout(
        Command::new("cp")
            .args(["-r", "--parents", "ffi", "bindings/c"])
            .args(["Cargo.toml", "LICENSE-APACHE", "LICENSE-MIT"])
            .arg(folder.path())
            .current_dir(".."),
    );
    stdout(
        Command::new("unshare")
            .args(["--mount", "--map-root-user", "bash", "-ec"])
            .arg([BEFORE, command, AFTER].concat())
            .current_dir(folder.path())
            .env("CC", "gcc")
            .env_remove("DESTDIR")
            .env_remove("LD_LIBRARY_PATH"),
    )
}

#[test]
fn root_installs_a_library_that_programs_can_load() {
    for prefix in ["searched", "./searched/"] {
        let printed = install(&format!("$install --prefix {prefix}"));
        assert!(printed.contains("the program starts"), "{printed}");
    }
}

#[test]
fn other_installations_leave_the_cache_alone_and_print_what_to_do() {
    for (command, advice) in [
        ("$install --prefix elsewhere", "-Wl,-rpath,"),
        (
            "mkdir -p searched/lib; DESTDIR=$PWD/stage $install --prefix searched",
            "the package must run ldconfig",
        ),
        (
            "unshare --map-user=1000 --map-group=1000 $install --prefix searched",
            "run `sudo ldconfig`",
        ),
        (
            "mount -o remount,bind,ro /etc; $install --prefix searched",
            "run `sudo ldconfig`",
        ),
    ] {
        let printed = install(command);
        assert!(printed.contains(advice), "{command}: {printed}");
        assert!(!printed.contains("the cache was"), "{command}: {printed}");
        assert!(!printed.contains("program starts"), "{command}: {printed}");
    }
}
