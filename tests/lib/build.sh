# Builds everything that the tests need, and runs the Rust tests from that build. Source this after install.sh.

# The one configuration in which the workspace is compiled. Another selection of packages or features would change the
# features of the dependencies, and so compile them again.
readonly WORKSPACE=(--workspace --all-features --locked)

# How many tests with real processes run at the same time. They mostly wait.
readonly WAITING_TESTS=$((3 * $(nproc)))

# Runs Cargo in that configuration.
cargo_of_suite() {
    RUSTC_WORKSPACE_WRAPPER=$PWD/tests/lib/compile cargo "$@"
}

build_targets() {
    cargo_of_suite build --quiet "${WORKSPACE[@]}" "$@" 2>&1 | tee -a "$TARGET/tests/warnings"
}

# Prints the paths of these test binaries as JSON.
list_tests() {
    cargo_of_suite nextest list --cargo-quiet --cargo-quiet "${WORKSPACE[@]}" "$@" --list-type binaries-only --message-format json
}

# `--all-targets` omits the tests that have `test = false`. Cargo repeats the warnings of crates that are up to date, so
# the step `lint` finds all of them.
step_build() {
    local lists="$TARGET/tests"
    rm -rf "$lists" && mkdir -p "$lists" && need_nextest && need_packages jq:jq &&
        build_targets --all-targets && build_targets --test '*' &&
        list_tests --tests >"$lists/default.json" && list_tests --test '*' >"$lists/named.json" &&
        jq -s '.[0] * .[1]' "$lists"/{default,named}.json >"$lists/all.json" &&
        cargo metadata --all-features --locked --format-version 1 >"$lists/packages.json"
}

# `run_tests FILTER ARGUMENT...`: runs the tests that `step_build` has built. It starts no compiler.
run_tests() {
    cargo nextest run --cargo-metadata "$TARGET/tests/packages.json" --binaries-metadata "$TARGET/tests/all.json" -E "$@"
}

# Prints the commits of the earlier releases, newest first.
releases() {
    sed -n 's/^## .* (`\(.*\)`)$/\1/p' CHANGELOG.md
}

# `need_release COMMIT`: prints the path of that release's binary, which is built once.
need_release() {
    local commit kept sources
    commit=$(git rev-parse --short "$1^{commit}") || die "commit '$1' is not in this repository"
    kept="$TOOLS/releases/$commit"
    if [ ! -x "$kept/muster" ]; then
        echo "building release $commit, which takes a few minutes" >&2
        sources=$(mktemp -d)
        git archive "$commit" | tar -x -C "$sources" &&
            cargo build --quiet --locked --manifest-path "$sources/Cargo.toml" --bin muster --target-dir "$sources/target" &&
            mkdir -p "$kept" && cp "$sources/target/debug/muster" "$kept/"
        rm -rf "$sources"
    fi
    [ -x "$kept/muster" ] && echo "$kept/muster"
}
