# The steps of `tests/run release`, which check what is shipped. Source this after system.sh.

readonly CONTAINER_PACKAGES=(dockerd:docker.io docker:docker.io docker-compose:docker-compose)

readonly ACTIONLINT_VERSION=1.7

readonly RELEASE_STEPS=(
    "features:build the API documentation; lint the core without its features, and the fuzz targets"
    "determinism:check that a seed gives the same simulation with and without debug assertions"
    "valgrind:the C and C++ programs with libmuster as it is shipped: under valgrind, with clang, and linked statically"
    "wheel:build the wheels as the manual says, and run the Python tests with one of them"
    "install:cargo install from a Git repository, and a dry run of cargo publish, which builds the packaged crates"
    "msrv:cargo test with the oldest supported Rust"
    "arm64:an arm64 agent under QEMU, in a cluster with others"
    "workflows:check the GitHub Actions workflows with actionlint"
    "container:the image, the compose file, and the packages in a clean Debian, on a private Docker daemon"
    "distributions:each package resolves hosts, users and groups in an older and a newer Debian, with real NSS modules"
    "systemd:the Debian package and wrapped units under this machine's systemd, with reboots"
    "bench:run each benchmark once, and the experiments of the papers"
    "peers:short runs of the comparison with other programs and of the failover benchmark"
    "consul:the comparison with Consul, its real clients, and the move from Consul and Serf"
    "upgrade:mixed clusters with each earlier release"
    "seeds:the scenarios with all their seeds"
    "all_models:every execution of the models, even if they have not changed"
    "swarm:2,000 simulated clusters with random faults"
    "mutations:break each rule of the protocol, and check that a test fails"
)

# Builds libmuster and the command as they are in the wheel. Both share their dependencies, and have no debug assertions.
build_shipped() {
    cargo build --profile ffi --package muster-ffi --features muster-cluster/default --locked --quiet &&
        cargo build --profile ffi --package muster-cluster --bin muster --locked --quiet
}

# The fuzz targets are only checked: an instrumented build takes seven minutes, and is left to tests/fuzz/run. `--config`
# applies the workspace's profiles, so that most dependencies are already checked. Nothing is linked, so libFuzzer's C++
# sources need not be compiled.
step_features() {
    RUSTDOCFLAGS="-D warnings" cargo doc --quiet "${WORKSPACE[@]}" --no-deps --document-private-items &&
        cargo clippy --package muster-swim --locked -- -D warnings &&
        cargo clippy --package muster-ffi --locked -- -D warnings &&
        cargo clippy --package muster-cluster --no-default-features --lib --example embedded --locked -- -D warnings &&
        CUSTOM_LIBFUZZER_PATH=/dev/null cargo clippy --manifest-path tests/fuzz/.crate/Cargo.toml --config Cargo.toml \
            --target-dir "$TARGET" --locked -- -D warnings
}

step_determinism() {
    local scenario run=(--members 20 --seeds 3 --output json) output="$TARGET/output"
    build_shipped || return
    for scenario in partition lossy slow-members rolling-restart; do
        echo "muster simulate $scenario ${run[*]}: comparing builds with and without debug assertions"
        "$MUSTER_BIN" simulate "$scenario" "${run[@]}" >"$output" || return
        "$TARGET/ffi/muster" simulate "$scenario" "${run[@]}" | cmp "$output" - || return
    done
}

needs_valgrind() { needs_sanitizer && need_packages valgrind:valgrind; }

step_valgrind() {
    build_shipped && MUSTER_VALGRIND=1 test_c_programs "$TARGET/ffi"
}

needs_wheel() { needs_examples && need_python wheel "${TEST_PYTHON[@]}" && need_python twine twine==7.0.0; }

# Prints the crates of a build with their features.
crates_of() {
    cargo tree --locked --edges normal,build --prefix none --format '{p} {f}' "$@" | sed '/^muster-ffi /d; s/ (\*)//' | sort -u
}

# A crate with other features in the wheel's library than in its command is compiled twice, with all that depend on it.
wheel_compiles_once() {
    local features
    features=$(sed -n 's/^features = \["\(.*\)"\]/\1/p' bindings/python/pyproject.toml)
    diff <(crates_of --package muster-cluster) <(crates_of --package muster-ffi --features "$features")
}

# Prints the manual's command for the portable wheel, changed to write it to the given directory.
portable_wheel_lines() {
    # It has another linker, so Cargo can reuse nothing for it.
    echo "export CARGO_PROFILE_FFI_OPT_LEVEL=0" &&
        install_lines Python 2 | sed -n "s|pip wheel|& --quiet --wheel-dir $1|p"
}

step_wheel() {
    local wheels
    wheels=$(realpath -m "$TARGET/wheels")
    wheel_compiles_once && build_shipped && build_go_examples || return
    rm -rf "$wheels" && install_lines Python | sed "s|^pip install|pip wheel --quiet --no-deps --wheel-dir $wheels|" >"$wheels.sh" &&
        portable_wheel_lines "$wheels/anywhere" >>"$wheels.sh" &&
        MUSTER_ROOT=$PWD URL=file://$(make_repository) CARGO_TARGET_DIR=$(realpath "$TARGET") PATH="$MUSTER_PYTHON:$PATH" \
            GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=core.hooksPath GIT_CONFIG_VALUE_0=$PWD/tests/lib/hooks \
            bash -e "$wheels.sh" &&
        "$MUSTER_PYTHON/twine" check --strict "$wheels"/*.whl "$wheels"/anywhere/*manylinux*.whl || return
    need_python wheel "${TEST_PYTHON[@]}" &&
        install_wheel "$wheels" && test_python tests/wheel.py &&
        install_wheel "$wheels/anywhere" && test_python tests/wheel.py tests muster
}

# Replaces the installed wheel with the one in the given directory.
install_wheel() {
    "$MUSTER_PYTHON/pip" uninstall --quiet --yes muster-cluster &&
        "$MUSTER_PYTHON/pip" install --quiet --disable-pip-version-check "$1"/muster_cluster-*.whl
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
    build_shipped && rm -rf "$into" && mkdir -p "$into/built" && cp -a "$TARGET/ffi" "$into/built/" &&
        install_lines Rust >"$into.sh" || return
    # Reuse the dependencies that are already built. Use a copy, because Cargo moves the binary out of the directory.
    sed -i "s|^cargo install|& --quiet --profile ffi --target-dir $into/built --root $into|" "$into.sh"
    # Cargo always rebuilds the crates that come from the repository, so do not optimise them.
    for crate in muster-swim muster-client muster-cluster; do
        sed -i "s|^cargo install|& --config profile.ffi.package.$crate.opt-level=0|" "$into.sh"
    done
    URL=file://$(make_repository) bash -e "$into.sh" && "$into/bin/muster" --version || return
    # The packaged crates lack the workspace's profiles, so their binary must not replace the one that later steps test.
    cargo publish --workspace --dry-run --allow-dirty --locked --target-dir "$into/published"
}

OLDEST_RUST=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)

# Runs Cargo of that version, which also has the standard library for arm64. It uses the system's linker.
oldest_cargo() {
    local bin
    bin=$(need_conda cargo "$OLDEST_RUST" "rust-std-aarch64-unknown-linux-gnu=$OLDEST_RUST rust") || return
    env -u MUSTER_BIN -u RUSTUP_TOOLCHAIN RUSTC="$bin/rustc" RUSTDOC="$bin/rustdoc" CARGO_TARGET_DIR="$TARGET/oldest" \
        "$bin/cargo" "$@"
}

step_msrv() { oldest_cargo --version && oldest_cargo test --locked --quiet --no-fail-fast; }

needs_arm64() {
    need_packages qemu-aarch64:qemu-user aarch64-linux-gnu-gcc:gcc-aarch64-linux-gnu \
        /usr/aarch64-linux-gnu/lib/libc.so.6:libc6-dev-arm64-cross
}

step_arm64() {
    local triple=aarch64-unknown-linux-gnu
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc CC_aarch64_unknown_linux_gnu=aarch64-linux-gnu-gcc \
        CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-C target-feature=+crt-static" \
        oldest_cargo build --locked --quiet --package muster-cluster --bin muster --target "$triple" &&
        PYTHONPATH=tests/lib python3 -B tests/compat/arm64.py "$TARGET/oldest/$triple/debug/muster"
}

needs_workflows() { need_linked "$ACTIONLINT_VERSION" actionlint actionlint; }
step_workflows() { actionlint .github/workflows/*.yml; }

needs_container() {
    need_root && need_packages "${CONTAINER_PACKAGES[@]}" && need_static_busybox && need_deb && need_debian &&
        need_debian_image debian-python "$(debian_suite)" python3-pip,python3-cffi,python-is-python3 &&
        need_python pytest "${PYTEST[@]}"
}

step_container() {
    make_packages && make_libraries && run_tests 'binary(container)' --success-output final
}

# Builds the libraries that docs/sidecar.md copies into images, and names the substitute for the Python image.
make_libraries() {
    MUSTER_LIBRARIES=$(realpath -m "$TARGET/dist-libraries")
    export MUSTER_LIBRARIES MUSTER_DEBIAN_PYTHON="$TOOLS/debian-python.tar"
    rm -rf "$MUSTER_LIBRARIES" && portable_wheel_lines "$MUSTER_LIBRARIES" >"$MUSTER_LIBRARIES.sh" &&
        CARGO_TARGET_DIR=$(realpath "$TARGET") PATH="$MUSTER_PYTHON:$PATH" bash -e "$MUSTER_LIBRARIES.sh" &&
        DESTDIR=$MUSTER_LIBRARIES/libmuster ffi/install --built "$TARGET/debug"
}

# Builds the packages twice, so that a test can check that they are reproducible. The image gets the static binary,
# because only a fully optimized one shows whether it has the promised size.
make_packages() {
    MUSTER_STATIC=$(realpath -m "$TARGET/static/$(rustc --print host-tuple)/release/muster")
    MUSTER_PACKAGES=$(realpath -m "$TARGET/dist") MUSTER_PACKAGES_AGAIN=$(realpath -m "$TARGET/dist-again")
    export MUSTER_STATIC MUSTER_PACKAGES MUSTER_PACKAGES_AGAIN
    local folder
    for folder in "$MUSTER_PACKAGES" "$MUSTER_PACKAGES_AGAIN"; do
        sidecar/deploy/package --output "$folder" || return
    done
}

# Their glibc is older and newer than that of Debian 12 and Ubuntu 24.04, on which the packages are built.
readonly DISTRIBUTIONS=(bullseye trixie)

needs_distributions() {
    local suite
    need_root && need_deb && need_packages ip:iproute2 readelf:binutils && need_python pytest "${PYTEST[@]}" || return
    for suite in "${DISTRIBUTIONS[@]}"; do
        need_debian_image "debian-$suite" "$suite" systemd,libnss-myhostname,libnss-mdns,libnss-resolve,libnss-systemd,python3-pip ||
            return
    done
}

step_distributions() {
    local suite packages images=()
    packages=$(realpath -m "$TARGET/dist-distributions")
    for suite in "${DISTRIBUTIONS[@]}"; do images+=("$(realpath "$TOOLS/debian-$suite.tar")"); done
    rm -rf "$packages" && sidecar/deploy/package --output "$packages" && portable_wheel_lines "$packages" >"$packages.sh" &&
        CARGO_TARGET_DIR=$(realpath "$TARGET") PATH="$MUSTER_PYTHON:$PATH" bash -e "$packages.sh" &&
        MUSTER_PACKAGES=$packages MUSTER_IMAGES=$(IFS=: && echo "${images[*]}") \
            run_pytest tests/system/distributions --numprocesses 0
}

needs_systemd() {
    need_root && need_packages ip:iproute2 systemd-notify:systemd /bin/kill:procps && need_recent_systemd && need_deb
}

step_systemd() { tests/system/systemd/run; }

needs_bench() { need_call_peers; }

step_bench() {
    export MUSTER_BUILT="$TARGET/debug"
    tests/bench/run --smoke && tests/simulation/experiments/run --reduced --only e4 && run_simulations bench "$EXPERIMENTS"
}

needs_peers() { needs_cluster && need_packages serf:serf && need_slow_links; }

step_peers() {
    export MUSTER_BUILT="$TARGET/debug"
    tests/bench/peers --quick && tests/bench/failover --smoke &&
        tests/bench/outages --members 3 --outages 1 --failures 1 --repetitions 1 --systems muster &&
        MUSTER_EARLIER=$MUSTER_BUILT/muster tests/bench/run --only "slow links" --smoke &&
        MUSTER_EARLIER=$MUSTER_BUILT/muster tests/bench/footprint --smoke &&
        MUSTER_EARLIER='' tests/bench/fleet --smoke && tests/bench/thousand --members 10 --failures 1 --settle 3
}

readonly CONSUL_PARTS=(fields records writes filters programs nomad spring names moving propagation)

needs_consul() { need_root && need_service_tools "${CONSUL_PARTS[@]}"; }
step_consul() { tests/system/services/run "${CONSUL_PARTS[@]}" --repetitions 1; }

needs_upgrade() { needs_cluster && need_go && need_npm bindings/node && need_python cffi cffi==2.1.1; }
step_upgrade() { tests/compat/upgrade; }

step_seeds() { MUSTER_SIM_FULL=1 run_simulations seeds "binary(scenarios) - $EXPERIMENTS"; }

needs_all_models() { needs_model; }
step_all_models() { tests/model/run; }

needs_swarm() { need_packages jq:jq; }
step_swarm() { tests/simulation/swarm 0 2000; }

step_mutations() { tests/simulation/mutate; }
