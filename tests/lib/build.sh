# Builds everything that the tests need, and runs the Rust tests from that build. Source this after install.sh.

# The one configuration in which the workspace is compiled. Another selection of packages or features would change the
# features of the dependencies, and so compile them again.
readonly WORKSPACE=(--workspace --all-features --locked)

# How many tests with real processes run at the same time. They mostly wait.
readonly WAITING_TESTS=$((3 * $(nproc)))

# Runs Cargo in that configuration. Only the linters require clippy.
cargo_of_suite() {
    local wrapper=
    ! clippy-driver --version >/dev/null 2>&1 || wrapper=$PWD/tests/lib/compile
    # The compiler's allocator is faster with huge pages.
    MALLOC_CONF=thp:always,metadata_thp:always RUSTC_WORKSPACE_WRAPPER=$wrapper cargo "$@"
}

build_targets() {
    cargo_of_suite build --quiet "${WORKSPACE[@]}" "$@" 2>&1 | tee -a "$TARGET/tests/warnings"
}

# Prints the paths of these test binaries as JSON.
list_tests() {
    cargo_of_suite nextest list --cargo-quiet --cargo-quiet "${WORKSPACE[@]}" "$@" --list-type binaries-only --message-format json
}

needs_build() { need_rust && need_nextest; }

# `build_tests NAME TARGET...`: builds the targets, and the tests with `test = false` that match NAME. Cargo cannot select
# both at the same time. It repeats the warnings of crates that are up to date, so the step `lint` finds all of them.
build_tests() {
    local lists="$TARGET/tests"
    rm -rf "$lists" && mkdir -p "$lists" && build_targets "${@:2}" && build_targets --test "$1" &&
        { list_tests --tests && echo && list_tests --test "$1"; } | merge_lists >"$lists/all.json" && list_packages
}

list_packages() {
    cargo metadata --all-features --locked --format-version 1 --filter-platform "$(rustc --print host-tuple)" >"$TARGET/tests/packages.json"
}

merge_lists() {
    python3 -c '
import json, sys
first, second = map(json.loads, filter(str.strip, sys.stdin))
first["rust-binaries"] |= second["rust-binaries"]
json.dump(first, sys.stdout)'
}

# Builds what the unprivileged steps need. `build_all` only adds to it.
build_basic() {
    local examples=(bindings/rust/examples/*.rs conformance-driver conformance-async-driver)
    examples=("${examples[@]%.rs}") && examples=("${examples[@]##*/}")
    build_tests programs --lib --bins --tests "${examples[@]/#/--example=}"
}

# The benchmarks, `container` and `upgrade` are built only to lint them. `cargo check` would take longer, because it
# cannot use the dependencies that are built.
build_all() { build_tests '*' --all-targets; }

# `run_tests FILTER ARGUMENT...`: runs the tests that have been built. It starts no compiler.
run_tests() {
    cargo nextest run --cargo-metadata "$TARGET/tests/packages.json" --binaries-metadata "$TARGET/tests/all.json" -E "$@"
}

# Prints the commits of the earlier releases, newest first.
releases() {
    sed -n 's/^## .* (`\(.*\)`)$/\1/p' CHANGELOG.md
}

# `need_release COMMIT [release]`: prints the path of that release's debug or optimized binary, which is built once.
need_release() {
    local commit kept sources
    commit=$(git rev-parse --short "$1^{commit}") || die "commit '$1' is not in this repository"
    kept="$TOOLS/releases/$commit${2:+-$2}"
    if [ ! -x "$kept/muster" ]; then
        echo "building release $commit, which takes a few minutes" >&2
        sources=$(mktemp -d)
        git archive "$commit" | tar -x -C "$sources" &&
            cargo build --quiet --locked ${2:+--release} --manifest-path "$sources/Cargo.toml" --bin muster --target-dir "$sources/target" &&
            mkdir -p "$kept" && cp "$sources/target/${2:-debug}/muster" "$kept/"
        rm -rf "$sources"
    fi
    [ -x "$kept/muster" ] && echo "$kept/muster"
}
