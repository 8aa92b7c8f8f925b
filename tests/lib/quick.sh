# `tests/run quick`: the checks to run before each commit. Sourced by tests/run.
#
# It continues the build of `tests/run`, and compiles incrementally from the first edit on.

readonly QUICK_STEPS=(
    "quick_lint:check the formatting and clippy's warnings"
    "quick_tests:run the fast tests that the change affects"
)

# Prints the uncommitted paths or, if there are none, the paths of the last commit.
changed_paths() {
    local paths
    paths=$(git diff --name-only HEAD && git ls-files --others --exclude-standard)
    [ -n "$paths" ] || paths=$(git show --name-only --format= HEAD)
    printf '%s\n' "$paths"
}

# Prints a nextest filter for the changed crates and their dependents. The tidy tests always run. Simulated and real
# clusters take minutes, so only the full run has them.
changed_tests() {
    local path filter='binary(tidy)'
    while IFS= read -r path; do
        case $path in
            swim/*) filter+=' + rdeps(=muster-swim)' ;;
            sidecar/*) filter+=' + rdeps(=muster-cluster)' ;;
            bindings/rust/*) filter+=' + rdeps(=muster-client)' ;;
            ffi/* | bindings/*) filter+=' + package(=muster-ffi)' ;;
            tests/bench/*) filter+=' + package(=muster-benches)' ;;
            tests/* | *.md) filter+=' + package(=muster-tests)' ;;
            *) filter='all()' && break ;;
        esac
    done < <(changed_paths | sort -u)
    echo "$filter"
}

# Builds the tests that `quick_tests` runs. Another test or example is built only after an edit in its directory, to lint it.
build_quick() {
    local paths edited targets=(--lib --test=cli --test=corpus --test=tidy)
    TESTS_INCREMENTAL=$(realpath -m "$TARGET/debug/incremental")
    export TESTS_INCREMENTAL
    mapfile -t paths < <(changed_paths)
    mapfile -t edited < <(cargo metadata --no-deps --format-version 1 | python3 tests/lib/edited_targets.py "${paths[@]}")
    mkdir -p "$TARGET/tests" &&
        cargo_of_suite test --no-run --quiet "${WORKSPACE[@]}" "${targets[@]}" 2>&1 | tee "$TARGET/tests/warnings" &&
        { [ ${#edited[@]} = 0 ] || build_targets "${edited[@]}"; } &&
        list_tests "${targets[@]}" >"$TARGET/tests/all.json" && list_packages
}

needs_quick_lint() { need_rust_linters; }

step_quick_lint() {
    run_each lint_format lint_rust
}

step_quick_tests() {
    run_tests "($(changed_tests)) and (kind(lib) or binary(/^(cli|corpus|tidy)$/)) - $SYSTEM_TESTS - $SLOW_TESTS - $LONG_SCENARIOS" \
        --test-threads "$WAITING_TESTS"
}
