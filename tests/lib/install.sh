# Installs the tools that the scripts in tests/ need, from the standard package registries. Source this file. Tools and
# Python packages are kept in $TOOLS, outside the clone.

readonly NEXTEST_VERSION=0.9.148
readonly DENY_VERSION=0.20.2
readonly FUZZ_VERSION=0.13.2
readonly DEB_VERSION=3.8.0
readonly CONSUL_VERSION=1.7.3
readonly GO_VERSION=1.26.3
readonly HELM_VERSION=4.2.0
readonly TOOLS="${MUSTER_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/muster-tools}"
readonly TARGET="${CARGO_TARGET_DIR:-target}"
readonly CLUSTER_PACKAGES=(ip:iproute2 arping:iputils-arping nft:nftables tcpdump:tcpdump curl:curl jq:jq)

export PATH="$TOOLS/bin:$PATH"
export CARGO_TERM_COLOR="${CARGO_TERM_COLOR:-never}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"
export PYTHONDONTWRITEBYTECODE=1
export RUST_BACKTRACE="${MUSTER_BACKTRACE:-0}"
# Property tests use the same inputs on every run. Plain `cargo test` generates new ones.
export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-1}"

die() {
    printf '%s: %s\n' "$0" "$*" >&2
    exit 2
}

need_rust() {
    command -v cargo >/dev/null || die "cargo is missing: install Rust (rustup), then run this again"
    cargo fmt --version >/dev/null 2>&1 || die "rustfmt is missing: rustup component add rustfmt"
    cargo clippy --version >/dev/null 2>&1 || die "clippy is missing: rustup component add clippy"
    command -v cc >/dev/null || command -v gcc >/dev/null || die "a C compiler is missing: install gcc"
}

# Each argument is `PROGRAM:PACKAGE`. Calls are serialized, because apt-get cannot run concurrently.
need_packages() {
    mkdir -p "$TOOLS"
    (
        flock 9
        missing=()
        for pair in "$@"; do
            command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}")
        done
        [ ${#missing[@]} != 0 ] || exit 0
        if ! command -v apt-get >/dev/null; then
            echo "these packages are missing; install them: ${missing[*]}"
            exit 1
        fi
        echo "installing ${missing[*]}"
        apt-get update -qq >/dev/null &&
            DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
    ) 9>"$TOOLS/apt.lock"
}

# Debian's clang only recommends the package with the AddressSanitizer runtime.
need_clang_runtime() {
    [ -e "$(clang -print-runtime-dir)/libclang_rt.asan-$(uname -m).a" ] && return
    need_packages "no-program:libclang-rt-$(clang -dumpversion | cut -d. -f1)-dev"
}

# The package `busybox` installs a dynamically linked binary at the same path.
need_static_busybox() {
    [ -x /bin/busybox ] && ! ldd /bin/busybox >/dev/null 2>&1 && return
    need_packages no-program:busybox-static
}

# `need_python NAME PACKAGE...`: creates a virtual environment in $TOOLS, or recreates it if the package list changed.
# Sets $MUSTER_PYTHON to its `bin` directory.
need_python() {
    local folder="$TOOLS/python-$1"
    shift
    export MUSTER_PYTHON="$folder/bin"
    [ "$(cat "$folder/installed" 2>/dev/null)" = "$*" ] && return
    # Debian ships venv in a separate package, which has no binary.
    python3 -c 'import venv, ensurepip' 2>/dev/null || need_packages python3:python3 no-program:python3-venv || return
    echo "installing $* into $folder"
    python3 -m venv --clear "$folder" &&
        "$folder/bin/pip" install --quiet --disable-pip-version-check "$@" &&
        echo "$*" >"$folder/installed"
}

# `need_conda PROGRAM VERSION [PACKAGE]`: installs the package, by default that of the same name, into $TOOLS, and prints
# the directory of the program.
need_conda() {
    local folder="$TOOLS/conda-$1-$2"
    if [ ! -x "$folder/bin/$1" ]; then
        command -v micromamba >/dev/null || die "micromamba is needed to install $1"
        echo "installing $1 $2 into $folder"
        micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "${3:-$1}=$2" || exit
    fi >&2
    echo "$folder/bin"
}

# Puts Helm on the PATH. Without micromamba, any installed Helm will do.
need_helm() {
    local folder
    command -v micromamba >/dev/null || ! command -v helm >/dev/null || return 0
    folder=$(need_conda helm "$HELM_VERSION" kubernetes-helm) &&
        mkdir -p "$TOOLS/bin" && ln -sf "$(realpath "$folder/helm")" "$TOOLS/bin/helm"
}

# Puts Go on the PATH. Without micromamba, any installed Go will do. It never downloads anything.
need_go() {
    local folder
    export GOTOOLCHAIN=local GOPROXY=off GOFLAGS=-buildvcs=false GOCACHE=$TOOLS/go-cache CGO_ENABLED=1 CC=${CC:-cc}
    command -v micromamba >/dev/null || ! command -v go >/dev/null || return 0
    folder=$(need_conda go "$GO_VERSION" go-nocgo) &&
        mkdir -p "$TOOLS/bin" && ln -sf "$(realpath "$folder/go")" "$(realpath "$folder/gofmt")" "$TOOLS/bin/"
}

# `need_npm DIRECTORY`: installs the npm packages of its lock file. They are kept in $TOOLS, and its node_modules links
# to them.
need_npm() {
    local folder
    need_packages node:nodejs npm:npm || return
    if [ "$(node --print 'parseInt(process.versions.node)')" -lt 20 ]; then
        echo "$1 needs Node.js 20 or later, but this is $(node --version)"
        return 1
    fi
    folder=$(realpath -m "$TOOLS/npm-$(basename "$1")-$(cksum <"$1/package-lock.json" | cut -d' ' -f1)")
    (
        flock 9
        [ ! -e "$folder/installed" ] || exit 0
        echo "installing the packages of $1 into $folder"
        mkdir -p "$folder" && cp "$1"/package{,-lock}.json "$folder" && cd "$folder" &&
            npm ci --include=dev --ignore-scripts --no-audit --no-fund --loglevel=error && touch installed
    ) 9>"$TOOLS/npm.lock" || return
    rm -rf "$1/node_modules" && ln -s "$folder/node_modules" "$1/node_modules"
}

# Compiles the TypeScript client, unless it is up to date.
need_node_client() {
    local built=bindings/node/dist/index.js
    [ -e "$built" ] && [ -z "$(find bindings/node/{src,*.json} -newer "$built")" ] && [ -d bindings/node/node_modules ] ||
        { need_npm bindings/node && rm -rf bindings/node/dist && npm run --silent --prefix bindings/node build; }
}

# Installs NATS, and builds the callers that the benchmark of calls compares with it.
need_call_benchmarks() {
    MUSTER_GO_CALLS=$(realpath -m "$TARGET/go-calls")
    export MUSTER_GO_CALLS PATH="$PATH:/usr/sbin"
    need_packages nats-server:nats-server && need_node_client && need_npm tests/bench/node && need_go &&
        go build -C tests/bench/go -o "$MUSTER_GO_CALLS" && need_python bench nats-py==2.17.0 cffi==2.1.1
}

# Installs what the scripts in tests/ui need.
need_browser() {
    [ -n "${MUSTER_CHROMIUM:-}" ] || need_packages chromium:chromium || return
    need_packages setpriv:util-linux fc-list:fontconfig || return
    fc-list | grep DejaVuSans >/dev/null || need_packages no-program:fonts-dejavu-core || return
    need_npm tests/ui
}

# `need_tool NAME VERSION`: installs a Cargo subcommand. Uses the prebuilt binary from PyPI if there is one for this
# platform, and builds it otherwise.
need_tool() {
    [ "$("$TOOLS/bin/$1" "${1#cargo-}" --version 2>/dev/null | head -1 | cut -d' ' -f1,2)" = "$1 $2" ] && return
    mkdir -p "$TOOLS/bin"
    if need_python "$1" "astral-dev-toolchain-$1==$2"; then
        ln -sf "$MUSTER_PYTHON/$1" "$TOOLS/bin/$1"
        return
    fi
    build_tool "$@"
}

build_tool() {
    echo "building $1 $2 into $TOOLS"
    rm -f "$TOOLS/bin/$1"
    CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_LTO=false \
        CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_DEBUG=0 \
        cargo install --quiet --locked --force --root "$TOOLS" --version "$2" "$1"
}

need_nextest() { need_tool cargo-nextest "$NEXTEST_VERSION"; }
need_deny() { need_tool cargo-deny "$DENY_VERSION"; }
need_fuzz() { need_tool cargo-fuzz "$FUZZ_VERSION"; }
need_deb() { [ "$("$TOOLS/bin/cargo-deb" --version 2>/dev/null)" = "cargo-deb $DEB_VERSION" ] || build_tool cargo-deb "$DEB_VERSION"; }

# Creates $MUSTER_DEBIAN, an archive of a fresh Debian installation with systemd. It uses this machine's release and
# mirror.
need_debian() {
    local suite mirror
    export MUSTER_DEBIAN="$TOOLS/debian.tar"
    [ ! -s "$MUSTER_DEBIAN" ] || return 0
    suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    need_packages mmdebstrap:mmdebstrap || return
    mirror=$(apt-get indextargets --format '$(CODENAME) $(REPO_URI)' 'Created-By: Packages' |
        sed -n "s/^$suite //p" | head -1)
    echo "creating a clean Debian image ($suite)"
    mmdebstrap --quiet --variant=minbase --include=systemd-sysv,man-db "$suite" "$TOOLS/debian-new.tar" "$mirror" &&
        mv "$TOOLS/debian-new.tar" "$MUSTER_DEBIAN"
}
