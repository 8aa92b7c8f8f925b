# The steps of `tests/run`, which any user can run. Source this after install.sh and build.sh.
#
# A step is a function `step_NAME` that returns nonzero on failure. Tests are counted from its output. If it needs tools,
# `needs_NAME` installs them.

readonly PYTEST=(pytest==9.2.0 pytest-xdist==3.8.0 cffi==2.1.1)

# `NAME:DESCRIPTION`. schedule.sh decides which steps run at the same time.
readonly STEPS=(
    "core:the core's unit tests, and its short scenarios with a tenth of their seeds"
    "agent:the agent, the commands, the Rust client and the repository checks"
    "ffi:C programs with an installed libmuster"
    "conformance:the rules for client libraries, in Rust, C and Python"
    "python:the Python package and its examples"
)

# The reproduction of the papers' results compares other protocols, so it is one of the benchmarks.
readonly EXPERIMENTS='(binary(scenarios) and test(/^experiments::/))'

# The simulations of large clusters, of long times, or of many random inputs. `tests/run system` runs them.
readonly LONG_SCENARIOS='(package(muster-swim) and (
    test(/^(bytes|churn|cost|detection_time|keys|ledgers|malicious|outcomes|partitions|preformed|replay|swarm)::/)
    or test(/^(locks::(resume|scale)|shards::(observers|scale|trouble))::/) or test(/::tests::(monkey|random|retention)::/)))'

# The same for the agent's tests that compute for seconds, or wait for half a minute.
readonly SLOW_TESTS='(package(muster-cluster) and (
    test(/^(idle|many_locks)::|a_slow_reader_gets_a_reset|a_full_buffer_takes|every_example_scenario|a_guard_that_fails/)
    or binary(cli) and test(/^(history|problems)::/) or binary(allocations)))'

# The tests that need root or other programs, in crates that also have ordinary tests.
readonly SYSTEM_TESTS='(binary(system) or test(/(^|::)system::/))'

# Runs each function, also after one has failed.
run_each() {
    local check status=0
    for check in "$@"; do "$check" || { status=1 && echo "FAILED $check"; }; done
    return "$status"
}

# `run_simulations STEP FILTER`
run_simulations() {
    TESTS_CPU_TIMES=$(realpath "$results/$1.times") run_tests "$2" --profile background \
        --config "target.'cfg(unix)'.runner = 'tests/lib/cpu-time'"
}

step_core() {
    run_simulations core "package(muster-swim) - $EXPERIMENTS - $LONG_SCENARIOS"
}

step_agent() {
    run_tests "not (package(muster-swim) or $SLOW_TESTS or $SYSTEM_TESTS or binary(/^(cluster|container|deploy|programs|upgrade)$/))" \
        --test-threads "$WAITING_TESTS"
}

step_ffi() {
    test_c_programs "$TARGET/debug" "not $SYSTEM_TESTS" --test-threads "$WAITING_TESTS"
}

# `test_c_programs DIRECTORY [FILTER ARGUMENT...]`: installs the libmuster that was built there, and tests it.
test_c_programs() {
    MUSTER_PREFIX=$(realpath -m "$TARGET/libmuster${MUSTER_SANITIZE:+-sanitizer}")
    export MUSTER_PREFIX
    rm -rf "$MUSTER_PREFIX" && ffi/install --prefix "$MUSTER_PREFIX" --built "$1" >/dev/null &&
        run_tests "binary(programs) and ${2:-all()}" "${@:3}"
}

needs_conformance() { need_python pytest "${PYTEST[@]}"; }
step_conformance() { test_conformance -m "not system"; }

test_conformance() {
    MUSTER_BUILT=$(realpath "$TARGET/debug") run_pytest tests/conformance "$@"
}

needs_python() { need_python pytest "${PYTEST[@]}"; }
step_python() { with_python_package python test_python -m "not system"; }

# `with_python_package DIRECTORY COMMAND...`: assembles the Python package there, and runs a command that can import it.
with_python_package() {
    local package
    package=$(realpath -m "$TARGET/$1")
    rm -rf "$package" && "$MUSTER_PYTHON/python" tests/lib/python_package.py "$TARGET/debug/libmuster.so" "$package" &&
        PYTHONPATH=$package "${@:2}"
}

test_python() {
    MUSTER_ROOT=$PWD MUSTER_RUST_EXAMPLES=$(realpath "$TARGET/debug/examples") run_pytest bindings/python -rfE -W error "$@"
}

# `run_pytest DIRECTORY ARGUMENT...`
run_pytest() (
    scratch=$(mktemp -d -t XXXX)
    trap 'rm -rf "$scratch"' EXIT
    export PYTHONPATH=$PWD/tests/lib${PYTHONPATH:+:$PYTHONPATH}
    cd "$1" && "$MUSTER_PYTHON/python" -m pytest --basetemp "$scratch" --numprocesses "$WAITING_TESTS" --dist worksteal \
        --durations 30 "${@:2}"
)
