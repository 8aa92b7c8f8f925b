# The steps of tests/run. Each is a function `step_NAME` that returns nonzero on failure. Tests are counted from its
# output. Source this after install.sh and build.sh.

readonly DEPLOY_PACKAGES=(ip:iproute2 curl:curl prometheus:prometheus haproxy:haproxy nginx:nginx-light
    dig:bind9-dnsutils dnsmasq:dnsmasq-base mount:mount systemd-analyze:systemd python3:python3)
readonly UNIT_PACKAGES=(python3:python3 nginx:nginx-light redis-server:redis-server curl:curl openssl:openssl)
readonly FFI_PACKAGES=(g++:g++ clang:clang pkg-config:pkg-config cmake:cmake curl:curl nm:binutils)
readonly BINDINGS_PACKAGES=(redis-server:redis-server pg_ctlcluster:postgresql curl:curl jq:jq node:nodejs npm:npm python3:python3
    ip:iproute2 nsenter:util-linux)
readonly DEPLOY_PYTHON=(schemathesis==4.32.5 kubernetes-validate==1.37.0 PyYAML==6.0.4)
readonly LINT_PYTHON=(mypy==2.4.1 pyright==1.1.414 ruff==0.17.8 griffelib==2.4.1)
readonly TEST_PYTHON=(pytest==9.2.0 pytest-xdist==3.8.0 cffi==2.1.1 "celery[redis]==5.7.0" psycopg==3.3.11 gunicorn==27.0.1
    uvicorn==0.58.0 starlette==1.11.2 mypy==2.4.1)

# `NAME:DESCRIPTION`. The steps run one after the other, so a test that is sensitive to timing never competes with a
# compiler or a simulation.
readonly STEPS=(
    "lint:formatting, clippy, the dependencies, and the linters and type checkers of Python, Go and JavaScript"
    "core:the core's unit tests and simulated clusters, the doc examples, and the generated API requests"
    "model:every execution of a model of the leases"
    "promises:backward compatibility with earlier releases"
    "agent:the agent, the commands, the Rust client, the deployment files and the repository checks"
    "cluster:clusters of up to thirty real agents in network namespaces"
    "chaos:one minute of random faults, judged by what the clients saw"
    "ffi:C and C++ programs with an installed libmuster, under AddressSanitizer"
    "conformance:the rules for client libraries, in five languages"
    "go:the Go module, under the race detector"
    "node:the TypeScript package"
    "python:the Python package, and the examples of all languages but C with real agents, Redis and PostgreSQL"
    "ui:the web page in Chromium, with real agents and 5,000 simulated members"
)

# The tests that keep a core busy, and whose results do not depend on timing.
readonly COMPUTING='(package(muster-swim) or (binary(deploy) and test(/^api::/)))'

# The reproduction of the papers' results compares other protocols, so it is one of the benchmarks.
readonly EXPERIMENTS='(binary(scenarios) and test(/^experiments::/))'

need_root() {
    [ "$(id -u)" = 0 ] && return
    echo "$1 needs root: run \`sudo tests/run $2\`"
    return 1
}

# Runs each function, also after one has failed.
run_each() {
    local check status=0
    for check in "$@"; do "$check" || { status=1 && echo "FAILED $check"; }; done
    return "$status"
}

step_lint() {
    run_each lint_format lint_rust lint_dependencies lint_python lint_go lint_node tests/ui/lint
}

lint_format() {
    cargo fmt --all --check && cargo fmt --manifest-path tests/fuzz/.crate/Cargo.toml --check
}

lint_rust() {
    ! grep '^warning' "$TARGET/tests/warnings"
}

lint_dependencies() {
    need_deny || return
    local checks=(bans licenses sources) options=(--all-features --locked)
    if [ -n "${MUSTER_ADVISORIES:-}" ]; then
        checks+=(advisories)
    else
        echo "advisories are not checked: their database is fetched only with MUSTER_ADVISORIES=1"
    fi
    cargo deny "${options[@]}" check "${checks[@]}"
}

lint_python() {
    need_python lint "${LINT_PYTHON[@]}" && "$MUSTER_PYTHON/ruff" check --no-cache &&
        (cd bindings/python && "$MUSTER_PYTHON/mypy" && "$MUSTER_PYTHON/pyright" --pythonpath "$MUSTER_PYTHON/python")
}

lint_go() {
    local module
    need_go || return
    for module in $(find bindings tests -name node_modules -prune -o -name go.mod -printf '%h\n'); do
        ! gofmt -l "$module" | sed 's/^/not formatted: /' | grep . && go vet -C "$module" ./... || return
    done
}

lint_node() {
    need_node_client && npm run --silent --prefix bindings/node lint
}

step_core() {
    need_packages "${DEPLOY_PACKAGES[@]}" && need_python deploy "${DEPLOY_PYTHON[@]}" || return
    run_each test_core test_doc_examples
}

test_core() {
    on_loopback_only run_tests "$COMPUTING - $EXPERIMENTS"
}

test_doc_examples() {
    cargo_of_suite test --doc --quiet "${WORKSPACE[@]}"
}

# Runs a function of build.sh in an empty network namespace. Schemathesis generates seed addresses, which the agent
# would otherwise resolve and contact.
on_loopback_only() {
    local namespaces=(--net)
    [ "$(id -u)" = 0 ] || namespaces+=(--map-root-user)
    unshare "${namespaces[@]}" bash -c 'ip link set lo up && . tests/lib/install.sh && . tests/lib/build.sh && "$@"' "$0" "$@"
}

step_model() {
    tests/model/run
}

step_chaos() {
    need_root "a network namespace" chaos && need_packages python3:python3 &&
        env --chdir tests/system/chaos python3 -m unittest --quiet && MUSTER_EARLIER='' tests/chaos --seconds 45 --seed 1
}

step_promises() {
    need_python lint "${LINT_PYTHON[@]}" && "$MUSTER_PYTHON/python" tests/compat/promises "$MUSTER_BIN"
}

step_agent() {
    need_packages "${UNIT_PACKAGES[@]}" "${DEPLOY_PACKAGES[@]}" && need_python deploy "${DEPLOY_PYTHON[@]}" && need_helm &&
        on_loopback_only run_tests "not ($COMPUTING or binary(/^(cluster|container|programs|upgrade)$/))" --test-threads "$WAITING_TESTS"
}

step_cluster() {
    # The quickstart creates a user for the systemd unit.
    need_root "a network namespace" cluster && need_packages "${CLUSTER_PACKAGES[@]}" systemd-sysusers:systemd &&
        run_tests 'binary(cluster)' --test-threads "$WAITING_TESTS"
}

step_ffi() {
    test_c_programs "$TARGET/debug"
}

# `test_c_programs DIRECTORY`: installs the libmuster that was built there, and tests it.
test_c_programs() {
    MUSTER_PREFIX=$(realpath -m "$TARGET/libmuster")
    export MUSTER_PREFIX
    need_packages "${FFI_PACKAGES[@]}" && need_clang_runtime && rm -rf "$MUSTER_PREFIX" &&
        ffi/install --prefix "$MUSTER_PREFIX" --built "$1" && run_tests 'binary(programs)'
}

step_conformance() {
    tests/conformance/run
}

step_go() {
    need_go && go test -C bindings/go -race -count=1 ./...
}

step_node() {
    need_node_client && npm test --silent --prefix bindings/node
}

step_python() {
    local package
    package=$(realpath -m "$TARGET/python")
    need_packages "${BINDINGS_PACKAGES[@]}" && need_python test "${TEST_PYTHON[@]}" && rm -rf "$package" &&
        "$MUSTER_PYTHON/python" tests/lib/python_package.py "$TARGET/debug/libmuster.so" "$package" &&
        PYTHONPATH=$package run_pytest
}

run_pytest() {
    MUSTER_GO_EXAMPLES=$(realpath -m "$TARGET/go-examples")
    export MUSTER_GO_EXAMPLES
    need_node_client && need_go && go build -C bindings/go -o "$MUSTER_GO_EXAMPLES/" ./examples/... || return
    MUSTER_ROOT=$PWD MUSTER_RUST_EXAMPLES=$(realpath "$TARGET/debug/examples") env --chdir bindings/python \
        "$MUSTER_PYTHON/python" -m pytest -rfE -W error --numprocesses "$WAITING_TESTS" --dist worksteal "$@"
}

step_ui() {
    # The tests must get the page from the binary.
    env -u MUSTER_UI_DIR tests/ui/run
}
