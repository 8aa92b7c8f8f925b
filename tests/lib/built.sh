# What is built once: for all clones of a machine, and for all steps of a run. Sourced after install.sh.

# What a run built is kept for each compiler apart.
kept_folder() {
    printf '%s/built-%s' "$TOOLS" "$(rustc -vV | cksum | cut -d' ' -f1)"
}

# `copy_built FROM TO`: one profile. Compilers replace what they make, so that links will do, which take no room and no
# time within a file system. They write into their lists of sources (`.d`), and Cargo into its own files.
copy_built() {
    local to
    mkdir -p "$2" && to=$(realpath "$2") && { cp -al "$1/deps" "$to/" 2>/dev/null || cp -a "$1/deps" "$to/"; } &&
        (cd "$1/deps" && find . -name '*.d' -print0 | xargs -0r cp --preserve=all --remove-destination -t "$to/deps") &&
        cp -a "$1/.fingerprint" "$1/build" "$to/"
}

profiles() {
    (cd "$1" && find . -maxdepth 3 -name .fingerprint -printf '%h\n')
}

# `TIME HASH PATH` of each source.
sources() {
    git ls-files -z >"$1.names" &&
        paste -d' ' <(xargs -0 stat -c %.9Y <"$1.names") <(xargs -0 sha1sum <"$1.names") >"$1" && rm "$1.names"
}

# Gives a clone that has built nothing yet what another one left. Cargo builds anew what is younger than its result: a
# source gets the time that it had in the other clone where it is the same, and the present one where it is not.
take_built() {
    local kept profile time path
    kept=$(kept_folder)
    [ ! -d "$TARGET/debug/deps" ] && [ -s "$kept/sources" ] || return 0
    mkdir -p "$TARGET" && sources "$TARGET/sources" || return
    awk 'NR == FNR { time[$2 $3] = $1; next } { print ($2 $3 in time ? "@" time[$2 $3] : "now"), $3 }' \
        "$kept/sources" "$TARGET/sources" |
        while read -r time path; do touch --date "$time" "$path"; done
    for profile in $(profiles "$kept"); do copy_built "$kept/$profile" "$TARGET/$profile" || return; done
    cp -a "$kept/header.h" "$TARGET/"
}

keep_built() {
    local kept profile
    kept=$(kept_folder)
    rm -rf "$kept.new" && mkdir -p "$kept.new" || return
    for profile in $(profiles "$TARGET"); do copy_built "$TARGET/$profile" "$kept.new/$profile" || return; done
    cp -a "$TARGET/header.h" "$kept.new/" && sources "$kept.new/sources" && rm -rf "$kept" && mv "$kept.new" "$kept"
}

# `list_tests ARGUMENT...`: builds tests, and says where they are.
list_tests() {
    cargo nextest list --all-features --locked --cargo-quiet --list-type binaries-only --message-format json "$@"
}

# `need_build WHAT`: has `build_WHAT` run once, by whichever step comes first; the others wait for it.
need_build() {
    (
        flock 9
        [ -e "$said/$1.built" ] || { "build_$1" && touch "$said/$1.built"; }
    ) 9>"$said/$1.lock"
}

# All programs, and the tests that run them.
build_programs() {
    local built="$TARGET/tests"
    mkdir -p "$built" && need_nextest &&
        list_tests --workspace --bins --test '*' >"$built/programs.json" &&
        cargo build --workspace --all-features --locked --quiet --example 'bench-*' --example foca-agent --example peers \
            --example failover &&
        cargo metadata --all-features --locked --format-version 1 >"$built/packages.json"
}

# The unit tests. Those of the core are many: to optimise them takes longer than to run them as they are.
build_units() {
    local built="$TARGET/tests"
    need_packages jq:jq &&
        list_tests --lib -p muster-cluster -p muster-client -p muster-peer -p muster-ffi -p muster-tests -p muster-benches >"$built/libraries.json" &&
        list_tests --lib -p muster-swim --config profile.dev.package.muster-swim.opt-level=0 >"$built/core.json" &&
        jq -s 'reduce .[] as $list ({}; . * $list)' "$built"/{core,libraries,programs}.json >"$built/units.json"
}

# `run_tests programs|units FILTER ARGUMENT...`: tests that are built, without Cargo, which would wait for whatever else
# is being built.
run_tests() {
    cargo nextest run --cargo-metadata "$TARGET/tests/packages.json" --binaries-metadata "$TARGET/tests/$1.json" \
        -E "${@:2}"
}

# The library for C as users get it, and the program, linked statically as an image needs it. Both are built of the same
# crates, without debug assertions, but optimised less.
build_shipped() {
    quick_release cargo build --profile ffi --package muster-ffi --locked --quiet &&
        quick_release cargo rustc --profile ffi --package muster-cluster --bin muster --locked --quiet -- \
            -C target-feature=+crt-static
}

# To see that something runs, nobody needs to wait until all of it is optimised.
quick_release() {
    CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_OPT_LEVEL=1 "$@"
}
