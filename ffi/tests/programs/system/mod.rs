//! The tests that need more than `cc`: other compilers, build systems, or namespaces.

mod install;

use std::fs;
use std::path::Path;
use std::process::Command;

use muster_tests::{TestDir, stdout};

use crate::{WARNINGS, pkg_config, prefix, run_with_agent};

#[test]
fn cpp_wrappers_free_handles_and_throw() {
    run_with_agent("owners.cpp", &[]);
}

#[test]
fn the_headers_compile_without_warnings() {
    let folder = TestDir::new();
    for (compiler, language, standard, header) in [
        ("gcc", "c", "c11", "muster.h"),
        ("clang", "c", "c11", "muster.h"),
        ("g++", "c++", "c++17", "muster.h"),
        ("g++", "c++", "c++17", "muster.hpp"),
        ("clang++", "c++", "c++17", "muster.hpp"),
    ] {
        let file = folder.path().join("only");
        fs::write(&file, format!("#include <{header}>\n")).expect("write temporary files");
        let mut command = Command::new(compiler);
        command
            .args(WARNINGS)
            .args(["-Wshadow", "-fsyntax-only", "-x", language]);
        if compiler == "g++" {
            command.arg("-Weffc++");
        }
        stdout(
            command
                .arg(format!("-std={standard}"))
                .args(pkg_config(&["--cflags"]))
                .arg(file),
        );
    }
}

#[test]
fn cmake_finds_the_library() {
    let folder = TestDir::new();
    let list = "cmake_minimum_required(VERSION 3.16)\nproject(sample C)\n\
                find_package(muster 0.1 REQUIRED)\nadd_executable(shared watch.c)\n\
                target_link_libraries(shared muster::muster)\nadd_executable(static watch.c)\n\
                target_link_libraries(static muster::muster_static)\n";
    fs::write(folder.path().join("CMakeLists.txt"), list).expect("write temporary files");
    let watch = Path::new("../bindings/c/examples/watch.c");
    fs::copy(watch, folder.path().join("watch.c")).expect("write temporary files");
    let out = folder.path().join("out");
    let found = format!("-DCMAKE_PREFIX_PATH={}", prefix().display());
    stdout(
        Command::new("cmake")
            .arg("-S")
            .arg(folder.path())
            .arg("-B")
            .arg(&out)
            .arg(found),
    );
    stdout(Command::new("cmake").arg("--build").arg(&out));
    for program in ["shared", "static"] {
        let refused = Command::new(out.join(program)).arg("/nowhere").output();
        let refused = refused.expect("run the program");
        assert!(String::from_utf8_lossy(&refused.stderr).contains("no such file"));
    }
}
