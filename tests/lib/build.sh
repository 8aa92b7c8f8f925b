# Builds everything that the tests need, and runs the Rust tests from that build. Source this after install.sh.

# The one configuration in which the workspace is compiled. Another selection of packages or features would change the
# features of the dependencies, and so compile them again.
readonly WORKSPACE=(--workspace --all-features --locked)

# How many tests with real processes run at the same time. They mostly wait.
readonly WAITING_TESTS=$((2 * $(nproc)))

# `list_tests ARGUMENT...`: builds test binaries and prints their paths as JSON.
list_tests() {
    cargo nextest list --cargo-quiet --list-type binaries-only --message-format json "$@"
}

step_build() {
    local lists="$TARGET/tests"
    mkdir -p "$lists" && need_nextest && need_packages jq:jq &&
        cargo build --quiet "${WORKSPACE[@]}" --lib --bins --examples --test '*' &&
        list_tests "${WORKSPACE[@]}" --bins --test '*' >"$lists/programs.json" &&
        list_tests "${WORKSPACE[@]}" --lib --exclude muster-swim >"$lists/libraries.json" &&
        # Optimizing the core's unit tests would take longer than running them unoptimized.
        list_tests --all-features --locked --lib --package muster-swim \
            --config profile.dev.package.muster-swim.opt-level=0 >"$lists/core.json" &&
        jq -s 'reduce .[] as $list ({}; . * $list)' "$lists"/{core,libraries,programs}.json >"$lists/all.json" &&
        cargo metadata --all-features --locked --format-version 1 >"$lists/packages.json"
}

# `run_tests FILTER ARGUMENT...`: runs the tests that `step_build` has built. It starts no compiler.
run_tests() {
    cargo nextest run --cargo-metadata "$TARGET/tests/packages.json" --binaries-metadata "$TARGET/tests/all.json" -E "$@"
}
