# `tests/run quick`: the checks to run before each commit. Sourced by tests/run.
#
# Builds are incremental and unoptimized.

# Prints the uncommitted paths or, if there are none, the paths of the last commit.
changed_paths() {
    local paths
    paths=$(git diff --name-only HEAD && git ls-files --others --exclude-standard)
    [ -n "$paths" ] || paths=$(git show --name-only --format= HEAD)
    printf '%s\n' "$paths"
}

# Sets `filter` to a nextest filter for the changed crates and their dependents, and `programs` to the integration tests
# to build. The tidy tests always run. Simulated and real clusters take minutes, so only the full run has them.
choose_tests() {
    local path
    filter='binary(tidy)'
    # `corpus` is a sidecar test, so Cargo also builds the binary, which `tidy` compares with the manual.
    programs=(--test tidy --test corpus)
    while IFS= read -r path; do
        case $path in
            swim/*) filter+=' + rdeps(=muster-swim)' ;;
            sidecar/*) filter+=' + rdeps(=muster-cluster)' && programs+=(--test cli) ;;
            bindings/rust/*) filter+=' + rdeps(=muster-client)' && programs+=(--test cli) ;;
            ffi/* | bindings/*) filter+=' + package(=muster-ffi)' ;;
            tests/bench/*) filter+=' + package(=muster-benches)' ;;
            tests/* | *.md) filter+=' + package(=muster-tests)' ;;
            *) filter='all()' && break ;;
        esac
    done < <(changed_paths | sort -u)
}

step_quick_lint() {
    run_each lint_format lint_rust
}

step_quick_tests() {
    local filter programs
    choose_tests
    need_packages "${UNIT_PACKAGES[@]}" && need_nextest && cargo nextest run --profile quick "${WORKSPACE[@]}" --lib "${programs[@]}" \
        --config 'profile.dev.package.muster-swim.opt-level=0' -E "$filter"
}

run_quick() {
    export CARGO_INCREMENTAL=1
    [ -d "$TARGET/debug/incremental" ] || echo "the first run in a clone takes up to six minutes; later runs take one or two"
    run_step quick_lint "check formatting and run clippy"
    run_step quick_tests "run the fast tests that the change affects"
    report
}
