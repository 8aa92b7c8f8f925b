# The steps of tests/run. Each is a function `step_NAME` that returns nonzero on failure. Tests are counted from its
# output. Source this after install.sh and built.sh.

readonly DEPLOY_PACKAGES=(ip:iproute2 curl:curl prometheus:prometheus haproxy:haproxy nginx:nginx-light
    dig:bind9-dnsutils dnsmasq:dnsmasq-base mount:mount systemd-analyze:systemd python3:python3)
readonly UNIT_PACKAGES=(python3:python3 nginx:nginx-light redis-server:redis-server curl:curl)
readonly FFI_PACKAGES=(g++:g++ clang:clang valgrind:valgrind pkg-config:pkg-config cmake:cmake curl:curl nm:binutils)
readonly BINDINGS_PACKAGES=(redis-server:redis-server pg_ctlcluster:postgresql curl:curl jq:jq node:nodejs npm:npm python3:python3
    ip:iproute2 nsenter:util-linux)
readonly CONTAINER_PACKAGES=(dockerd:docker.io docker:docker.io docker-compose:docker-compose)
readonly DEPLOY_PYTHON=(schemathesis==4.32.5 kubernetes-validate==1.37.0 PyYAML==6.0.4)
readonly BUILD_PYTHON=(twine==7.0.0 mypy==2.4.1 pyright==1.1.414 ruff==0.17.8)
readonly PROMISES_PYTHON=(griffelib==2.4.1)
# The packages that the wheel is tested with.
readonly WHEEL_PYTHON=(pytest==9.2.0 "celery[redis]==5.7.0" psycopg==3.3.11 gunicorn==27.0.1 uvicorn==0.58.0 starlette==1.11.2 mypy==2.4.1)

# `NAME:LANE:DESCRIPTION`. The three lanes run in parallel, and the steps of a lane run in order. `computes` is
# CPU-bound, `timed` is sensitive to timing, and `waits` mostly waits for other programs.
readonly STEPS=(
    "fmt:computes:check formatting"
    "deny:computes:check the licences, sources and bans of all dependencies"
    "unit:computes:unit and integration tests of all crates, and the repository checks"
    "clippy:computes:lint all crates, targets and features; check that the core uses no clock or socket"
    "fuzz:computes:check that the fuzz targets compile (the step unit replays their corpora)"
    "rustdoc:computes:build the API documentation without warnings, and run its examples"
    "experiments:computes:run one experiment; check that a seed gives the same simulation in every build"
    "bench:computes:run each benchmark once"
    "promises:computes:check backward compatibility with earlier releases"
    "cluster:timed:clusters of up to thirty real agents in network namespaces (needs root)"
    "deploy:waits:test agents with prometheus, promtool, haproxy, nginx, dig, dnsmasq, schemathesis, systemd-analyze and kubernetes-validate"
    "peers:timed:short runs of the comparison with other programs and of the failover benchmark (needs root)"
    "ffi:waits:C and C++ programs with an installed libmuster, both compilers, AddressSanitizer, valgrind"
    "python:waits:lint, type-check and test the wheel; run the Python, Rust and shell examples with real agents, Redis and PostgreSQL"
    "ui:waits:type-check and lint the web page; test it in Chromium against real agents and 5,000 simulated members"
    "install:waits:cargo install from a Git repository, and a dry run of cargo publish"
    "container:waits:the image, the compose file, and the packages in a clean Debian, on a private Docker daemon (needs root)"
)

step_fmt() {
    cargo fmt --all --check && cargo fmt --manifest-path tests/fuzz/.crate/Cargo.toml --check
}

step_clippy() {
    cargo clippy --workspace --all-targets --all-features --locked -- -D warnings || return
    # In the workspace, other crates always enable the core's features.
    cargo clippy --package muster-swim --locked -- -D warnings || return
    # `--all-targets` omits the tests that have `test = false`.
    cargo clippy --workspace --all-features --locked --test cluster --test container --test deploy --test upgrade \
        --test programs -- -D warnings
}

# Selecting an example enables the features of the dev-dependencies, so `cargo doc` reuses what clippy has checked.
step_rustdoc() {
    RUSTDOCFLAGS="-D warnings" \
        cargo doc --workspace --all-features --lib --example two_nodes --no-deps --document-private-items --locked || return
    cargo test --doc --quiet --workspace --all-features --locked
}

step_unit() {
    # Excludes the test binaries that have their own step. Python is needed to compare the manual with the binary.
    need_packages "${UNIT_PACKAGES[@]}" && need_build units && run_tests units 'not binary(/^(cluster|container|deploy|programs|upgrade)$/)'
}

# Only checks the targets: an instrumented build takes seven minutes, and is left to tests/fuzz/run. `--config` applies
# the workspace's profiles, so that most dependencies are already checked. Nothing is linked, so libFuzzer's C++ sources
# need not be compiled.
step_fuzz() {
    CUSTOM_LIBFUZZER_PATH=/dev/null cargo clippy --manifest-path tests/fuzz/.crate/Cargo.toml --config Cargo.toml \
        --target-dir "$TARGET" --locked -- -D warnings
}

step_deny() {
    need_deny || return
    local checks=(bans licenses sources) options=(--all-features --locked)
    if [ -n "${MUSTER_ADVISORIES:-}" ]; then
        checks+=(advisories)
    else
        echo "advisories are not checked: their database is fetched only with MUSTER_ADVISORIES=1"
    fi
    cargo deny "${options[@]}" check "${checks[@]}"
}

step_promises() {
    need_python promises "${PROMISES_PYTHON[@]}" && PYTHONDONTWRITEBYTECODE=1 "$MUSTER_PYTHON/python" tests/compat/promises "$MUSTER_BIN"
}

step_bench() {
    MUSTER_BUILT="$TARGET/debug" tests/bench/run --smoke
}

step_experiments() {
    # One experiment is enough to test the script. The unit tests run all of them.
    need_build shipped && MUSTER_BUILT="$TARGET/debug" tests/simulation/experiments/run --reduced --only e4 && same_in_any_build
}

# A simulation is deterministic: builds with and without debug assertions must print identical output.
same_in_any_build() {
    local scenario run=(--members 20 --seeds 3 --output json) output="$TARGET/output"
    for scenario in partition lossy slow-members rolling-restart; do
        echo "muster simulate $scenario ${run[*]}: comparing builds with and without debug assertions"
        "$MUSTER_BIN" simulate "$scenario" "${run[@]}" >"$output" || return
        "$MUSTER_STATIC" simulate "$scenario" "${run[@]}" | cmp "$output" - || return
    done
}

need_root() {
    [ "$(id -u)" = 0 ] && return
    echo "$1 needs root: run \`sudo tests/run $2\`"
    return 1
}

step_cluster() {
    # The quickstart creates a user for the systemd unit.
    need_root "a network namespace" cluster &&
        need_packages "${CLUSTER_PACKAGES[@]}" systemd-sysusers:systemd &&
        run_tests programs 'binary(cluster)'
}

step_peers() {
    need_root "a network namespace" peers && need_packages "${CLUSTER_PACKAGES[@]}" || return
    export MUSTER_BUILT="$TARGET/debug"
    tests/bench/peers --quick && tests/bench/failover --smoke
}

step_deploy() {
    need_packages "${DEPLOY_PACKAGES[@]}" && need_python deploy "${DEPLOY_PYTHON[@]}" &&
        on_loopback_only run_tests programs 'binary(deploy)' --success-output final
}

# Runs a function of built.sh in an empty network namespace. Schemathesis generates seed addresses, which the agent
# would otherwise resolve and contact.
on_loopback_only() {
    local namespaces=(--net)
    [ "$(id -u)" = 0 ] || namespaces+=(--map-root-user)
    unshare "${namespaces[@]}" bash -c 'ip link set lo up && . tests/lib/install.sh && . tests/lib/built.sh && "$@"' "$0" "$@"
}

step_ffi() {
    MUSTER_PREFIX=$(realpath -m "$TARGET/libmuster")
    export MUSTER_PREFIX
    need_packages "${FFI_PACKAGES[@]}" && need_clang_runtime && need_build shipped && rm -rf "$MUSTER_PREFIX" &&
        quick_release ffi/install --prefix "$MUSTER_PREFIX" && run_tests programs 'binary(programs)'
}

step_python() {
    local wheels
    wheels=$(realpath -m "$TARGET/python")
    MUSTER_ROOT=$PWD MUSTER_RUST_EXAMPLES=$(realpath -m "$TARGET/debug/examples")
    export MUSTER_ROOT MUSTER_RUST_EXAMPLES
    need_build shipped && cargo build --package muster-client --examples --locked --quiet &&
        need_packages "${BINDINGS_PACKAGES[@]}" && need_python build "${BUILD_PYTHON[@]}" &&
        "$MUSTER_PYTHON/ruff" check --no-cache || return
    (
        rm -rf "$wheels" && install_lines Python | sed "s|^pip install|pip wheel --quiet --no-deps --wheel-dir $wheels|" >"$wheels.sh" &&
            # The portable wheel has another linker, so Cargo can reuse nothing for it.
            echo "export CARGO_PROFILE_FFI_OPT_LEVEL=0" >>"$wheels.sh" &&
            install_lines Python 2 | sed -n "s|pip wheel|& --quiet --wheel-dir $wheels/anywhere|p" >>"$wheels.sh" &&
            URL=file://$(make_repository) CARGO_TARGET_DIR=$(realpath "$TARGET") PATH="$MUSTER_PYTHON:$PATH" \
                GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=core.hooksPath GIT_CONFIG_VALUE_0=$PWD/tests/lib/hooks \
                quick_release bash -e "$wheels.sh" &&
            "$MUSTER_PYTHON/twine" check --strict "$wheels"/*.whl "$wheels"/anywhere/*manylinux*.whl && cd bindings/python &&
            "$MUSTER_PYTHON/mypy" && "$MUSTER_PYTHON/pyright" --pythonpath "$MUSTER_PYTHON/python"
    ) || return
    need_python wheel "${WHEEL_PYTHON[@]}" &&
        install_wheel "$wheels" && "$MUSTER_PYTHON/python" -c 'import muster; print(muster.Client)' &&
        install_wheel "$wheels/anywhere" && (cd bindings/python && timeout --foreground --verbose 2h "$MUSTER_PYTHON/python" -m pytest -rfEP -W error)
}

# Replaces the installed wheel with the one in the given directory.
install_wheel() {
    "$MUSTER_PYTHON/pip" uninstall --quiet --yes muster-cluster &&
        "$MUSTER_PYTHON/pip" install --quiet --disable-pip-version-check "$1"/muster_cluster-*.whl
}

step_ui() {
    # The tests must get the page from the binary.
    tests/ui/lint && env -u MUSTER_UI_DIR timeout --foreground --verbose 1h tests/ui/run
}

# `install_lines HEADING [N]`: prints the Nth code block (default: the first) under a heading of docs/install.md.
install_lines() {
    sed -n "/^## $1\$/,/^## /p" docs/install.md | awk -v wanted="${2:-1}" '/^```/ { fences++; next } fences == 2 * wanted - 1'
}

# Commits the working tree to a new repository, and prints its path.
make_repository() {
    local folder tree git=(git -c user.name=muster -c user.email=muster@localhost)
    folder=$(realpath -m "$TARGET/repository")
    rm -rf "$folder" "$folder.index" && mkdir -p "$folder" &&
        GIT_INDEX_FILE=$folder.index git add --all && tree=$(GIT_INDEX_FILE=$folder.index git write-tree) &&
        git archive "$tree" | tar -x -C "$folder" &&
        "${git[@]}" -C "$folder" init --quiet && "${git[@]}" -C "$folder" add --all --force &&
        "${git[@]}" -C "$folder" commit --quiet --message "Snapshot" && echo "$folder"
}

step_install() {
    local into="$TARGET/installed" crate
    need_build shipped && rm -rf "$into" && copy_built "$TARGET/ffi" "$into/built/ffi" &&
        install_lines Rust >"$into.sh" || return
    # Reuse the dependencies that are already built. Use a copy, because Cargo moves the binary out of the directory.
    sed -i "s|^cargo install|& --quiet --profile ffi --target-dir $into/built --root $into|" "$into.sh"
    # Cargo always rebuilds the crates that come from the repository, so do not optimise them.
    for crate in muster-swim muster-client muster-cluster; do
        sed -i "s|^cargo install|& --config profile.ffi.package.$crate.opt-level=0|" "$into.sh"
    done
    URL=file://$(make_repository) quick_release bash -e "$into.sh" && "$into/bin/muster" --version &&
        cargo publish --workspace --dry-run --no-verify --allow-dirty --locked
}

step_container() {
    need_root "a Docker daemon" container && need_packages "${CONTAINER_PACKAGES[@]}" && need_static_busybox &&
        need_build shipped && make_packages && run_tests programs 'binary(container)' --success-output final
}

# Builds the packages twice, so that a test can check that they are reproducible.
make_packages() {
    MUSTER_PACKAGES=$(realpath -m "$TARGET/dist") MUSTER_PACKAGES_AGAIN=$(realpath -m "$TARGET/dist-again")
    export MUSTER_PACKAGES MUSTER_PACKAGES_AGAIN
    need_deb && need_debian || return
    local folder
    for folder in "$MUSTER_PACKAGES" "$MUSTER_PACKAGES_AGAIN"; do
        sidecar/deploy/package --binary "$MUSTER_STATIC" --output "$folder" || return
    done
}
