# Shares builds between the clones on a machine, and between the steps of a run. Source this after install.sh.

# The build cache, which is separate for each compiler version.
cache_dir() {
    printf '%s/built-%s' "$TOOLS" "$(rustc -vV | cksum | cut -d' ' -f1)"
}

# `copy_built FROM TO`: copies the artifacts of one profile. The compiler replaces its outputs, so hard links are safe
# for those. Dependency lists (`.d`) and Cargo's own files are modified in place, so they are really copied.
copy_built() {
    local to
    mkdir -p "$2" && to=$(realpath "$2") && { cp -al "$1/deps" "$to/" 2>/dev/null || cp -a "$1/deps" "$to/"; } &&
        (cd "$1/deps" && find . -name '*.d' -print0 | xargs -0r cp --preserve=all --remove-destination -t "$to/deps") &&
        cp -a "$1/.fingerprint" "$1/build" "$to/"
}

profiles() {
    (cd "$1" && find . -maxdepth 3 -name .fingerprint -printf '%h\n')
}

# `sources FILE`: writes `MTIME HASH PATH` of each tracked file to FILE.
sources() {
    git ls-files -z >"$1.names" &&
        paste -d' ' <(xargs -0 stat -c %.9Y <"$1.names") <(xargs -0 sha1sum <"$1.names") >"$1" && rm "$1.names"
}

# Fills an empty target directory from the cache. Cargo rebuilds by modification time, so an unchanged source gets the
# time that it had in the cached clone, and a changed one gets the current time.
restore_build_cache() {
    local kept profile time path
    kept=$(cache_dir)
    [ ! -d "$TARGET/debug/deps" ] && [ -s "$kept/sources" ] || return 0
    mkdir -p "$TARGET" && sources "$TARGET/sources" || return
    awk 'NR == FNR { time[$2 $3] = $1; next } { print ($2 $3 in time ? "@" time[$2 $3] : "now"), $3 }' \
        "$kept/sources" "$TARGET/sources" |
        while read -r time path; do touch --date "$time" "$path"; done
    for profile in $(profiles "$kept"); do copy_built "$kept/$profile" "$TARGET/$profile" || return; done
    cp -a "$kept/header.h" "$TARGET/"
}

save_build_cache() {
    local kept profile
    kept=$(cache_dir)
    rm -rf "$kept.new" && mkdir -p "$kept.new" || return
    for profile in $(profiles "$TARGET"); do copy_built "$TARGET/$profile" "$kept.new/$profile" || return; done
    cp -a "$TARGET/header.h" "$kept.new/" && sources "$kept.new/sources" && rm -rf "$kept" && mv "$kept.new" "$kept"
}

# `list_tests ARGUMENT...`: builds test binaries and prints their paths as JSON.
list_tests() {
    cargo nextest list --all-features --locked --cargo-quiet --list-type binaries-only --message-format json "$@"
}

# `need_build WHAT`: runs `build_WHAT` once per run. Other steps that need it wait.
need_build() {
    (
        flock 9
        [ -e "$results/$1.built" ] || { "build_$1" && touch "$results/$1.built"; }
    ) 9>"$results/$1.lock"
}

# Builds the binaries and the integration tests.
build_programs() {
    local built="$TARGET/tests"
    mkdir -p "$built" && need_nextest &&
        list_tests --workspace --bins --test '*' >"$built/programs.json" &&
        cargo build --workspace --all-features --locked --quiet --example 'bench-*' --example foca-agent --example peers \
            --example failover &&
        cargo metadata --all-features --locked --format-version 1 >"$built/packages.json"
}

# Builds the unit tests. Optimizing those of the core would take longer than running them unoptimized.
build_units() {
    local built="$TARGET/tests"
    need_packages jq:jq &&
        list_tests --lib -p muster-cluster -p muster-client -p muster-peer -p muster-ffi -p muster-tests -p muster-benches >"$built/libraries.json" &&
        list_tests --lib -p muster-swim --config profile.dev.package.muster-swim.opt-level=0 >"$built/core.json" &&
        jq -s 'reduce .[] as $list ({}; . * $list)' "$built"/{core,libraries,programs}.json >"$built/units.json"
}

# `run_tests programs|units FILTER ARGUMENT...`: runs prebuilt tests. It does not invoke a Cargo build, which would
# block on other builds.
run_tests() {
    cargo nextest run --cargo-metadata "$TARGET/tests/packages.json" --binaries-metadata "$TARGET/tests/$1.json" \
        -E "${@:2}"
}

# Builds libmuster as it is shipped, and the static binary for the container image. Both share their dependencies, have
# no debug assertions, and are less optimized than a release.
build_shipped() {
    quick_release cargo build --profile ffi --package muster-ffi --locked --quiet &&
        quick_release cargo rustc --profile ffi --package muster-cluster --bin muster --locked --quiet -- \
            -C target-feature=+crt-static
}

# Runs a command with a release profile that builds quickly.
quick_release() {
    CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_OPT_LEVEL=1 "$@"
}
