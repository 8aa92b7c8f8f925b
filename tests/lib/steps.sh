# The steps of `tests/run`, which any user can run. Source this after install.sh and build.sh.
#
# A step is a function `step_NAME` that returns nonzero on failure. Tests are counted from its output. If it needs tools,
# `needs_NAME` installs them.

readonly PYTEST=(pytest==9.2.0 pytest-xdist==3.8.0 cffi==2.1.1)

# `NAME:DESCRIPTION`. The steps run one after the other, so a test that is sensitive to timing never competes with a
# compiler or a simulation.
readonly STEPS=(
    "core:the core's unit tests, and its simulated clusters with a few seeds"
    "agent:the agent, the commands, the Rust client and the repository checks"
    "ffi:C programs with an installed libmuster"
    "conformance:the rules for client libraries, in Rust, C and Python"
    "python:the Python package and its examples"
)

# The reproduction of the papers' results compares other protocols, so it is one of the benchmarks.
readonly EXPERIMENTS='(binary(scenarios) and test(/^experiments::/))'

# The tests that need root or other programs, in crates that also have ordinary tests.
readonly SYSTEM_TESTS='(binary(system) or test(/(^|::)system::/))'

# Runs each function, also after one has failed.
run_each() {
    local check status=0
    for check in "$@"; do "$check" || { status=1 && echo "FAILED $check"; }; done
    return "$status"
}

step_core() {
    run_tests "package(muster-swim) - $EXPERIMENTS"
}

step_agent() {
    run_tests "not (package(muster-swim) or $SYSTEM_TESTS or binary(/^(cluster|container|deploy|programs|upgrade)$/))" \
        --test-threads "$WAITING_TESTS"
}

step_ffi() {
    test_c_programs "$TARGET/debug" "not $SYSTEM_TESTS"
}

# `test_c_programs DIRECTORY [FILTER]`: installs the libmuster that was built there, and tests it.
test_c_programs() {
    MUSTER_PREFIX=$(realpath -m "$TARGET/libmuster")
    export MUSTER_PREFIX
    rm -rf "$MUSTER_PREFIX" && ffi/install --prefix "$MUSTER_PREFIX" --built "$1" >/dev/null &&
        run_tests "binary(programs) and ${2:-all()}"
}

needs_conformance() { need_python pytest "${PYTEST[@]}"; }
step_conformance() { test_conformance -m "not system"; }

test_conformance() {
    MUSTER_BUILT=$(realpath "$TARGET/debug") run_pytest tests/conformance "$@"
}

needs_python() { need_python pytest "${PYTEST[@]}"; }
step_python() { with_python_package test_python -m "not system"; }

# Runs a command that can import the Python package, with the library that has been built.
with_python_package() {
    local package
    package=$(realpath -m "$TARGET/python")
    rm -rf "$package" && "$MUSTER_PYTHON/python" tests/lib/python_package.py "$TARGET/debug/libmuster.so" "$package" &&
        PYTHONPATH=$package "$@"
}

test_python() {
    MUSTER_ROOT=$PWD MUSTER_RUST_EXAMPLES=$(realpath "$TARGET/debug/examples") run_pytest bindings/python -rfE -W error "$@"
}

# `run_pytest DIRECTORY ARGUMENT...`
run_pytest() (
    scratch=$(mktemp -d -t XXXX)
    trap 'rm -rf "$scratch"' EXIT
    export PYTHONPATH=$PWD/tests/lib${PYTHONPATH:+:$PYTHONPATH}
    cd "$1" && "$MUSTER_PYTHON/python" -m pytest --basetemp "$scratch" --numprocesses "$WAITING_TESTS" --dist worksteal "${@:2}"
)
