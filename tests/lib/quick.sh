# `tests/run quick`: what one runs before each commit. Sourced by run.
#
# Only what changed is built anew, without optimisation.

# Paths that differ from the last commit; when none does, those of the last commit.
changed_paths() {
    local paths
    paths=$(git diff --name-only HEAD && git ls-files --others --exclude-standard)
    [ -n "$paths" ] || paths=$(git show --name-only --format= HEAD)
    printf '%s\n' "$paths"
}

# Sets `filter`, for nextest, to the tests of the crates that have a changed file, and of those that depend on them; and
# `programs` to the test programs that are wanted beside the unit tests. The tidiness of the whole is asked for always.
# Simulated and real clusters take minutes: they are left to `tests/run`.
choose_tests() {
    local path
    filter='binary(tidy)'
    # With a test of the sidecar, for that has Cargo build the program: the manual is held against its commands.
    programs=(--test tidy --test corpus)
    while IFS= read -r path; do
        case $path in
            swim/*) filter+=' + rdeps(=muster-swim)' ;;
            sidecar/*) filter+=' + rdeps(=muster-cluster)' && programs+=(--test cli) ;;
            bindings/rust/*) filter+=' + rdeps(=muster-client)' && programs+=(--test cli) ;;
            ffi/* | bindings/*) filter+=' + package(=muster-ffi)' ;;
            tests/benches/*) filter+=' + package(=muster-benches)' ;;
            tests/* | *.md) filter+=' + package(=muster-tests)' ;;
            *) filter='all()' && break ;;
        esac
    done < <(changed_paths | sort -u)
}

step_quick_lint() {
    step_clippy
}

step_quick_tests() {
    local filter programs
    choose_tests
    need_packages "${UNIT_PACKAGES[@]}" && need_nextest && cargo nextest run --profile quick --workspace --all-features --locked --lib "${programs[@]}" \
        --config 'profile.dev.package.muster-swim.opt-level=0' -E "$filter"
}

run_quick() {
    export CARGO_INCREMENTAL=1
    [ -d "$TARGET/debug/incremental" ] || echo "the first time in a clone much is built: that takes up to six minutes, afterwards one or two"
    take_built
    run_step fmt "the sources are formatted" show
    run_step quick_lint "no lint complains" show
    run_step quick_tests "the tests that the change can reach, but for those that take long" show
    report
}
