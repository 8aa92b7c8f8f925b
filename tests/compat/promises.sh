# The step `promises`: a program that follows the user docs of the previous release keeps working. Sourced by
# tests/lib/system.sh.
#
# The release comes from the history of the repository. Its examples are run by the tests that run today's, and
# promised/ checks what those do not cover, and that the data directory of every release opens.

# The user docs, as Git pathspecs. The two tests depend on the order of the code blocks in the manual, so they belong
# to its version.
readonly USER_DOCS=(docs README.md '*/README.md' 'bindings/*/examples/*' bindings/shell bindings/go/example_test.go
    bindings/python/tests/test_{manual,recipes}.py)

# The tests of examples, without those that cost the most CPU time. Their examples are still type-checked or parsed.
readonly PYTHON_EXAMPLE_TESTS=(tests/test_{examples,shard_samples,manual,recipes}.py
    tests/test_peers.py::test_a_newcomer_finds_its_peer_and_learns_of_its_end
    -k 'not (test_a_pool or celery or gunicorn or uvicorn or test_simulations or test_the_failover_test)')

check_promises() {
    local built scratch
    built=$(realpath "$TARGET/debug") scratch=$(realpath -m "$TARGET/promises")
    local -x MUSTER_BUILT=$built MUSTER_RELEASE=$scratch/release MUSTER_ROOT=$scratch/mixed
    rm -rf "$scratch" && unpack_release "$(releases | head -1)" &&
        run_each check_promised test_old_examples test_old_c_examples test_old_go_readme test_old_node_readme
}

# Puts the release into $MUSTER_RELEASE. $MUSTER_ROOT gets today's libraries and tests, with the release's user docs.
unpack_release() {
    mkdir -p "$MUSTER_RELEASE" "$MUSTER_ROOT" && git archive "$1" | tar -x -C "$MUSTER_RELEASE" &&
        git ls-files --cached --others --exclude-standard bindings "${USER_DOCS[@]/#/:!}" |
        tar -c --ignore-failed-read --files-from - | tar -x -C "$MUSTER_ROOT" &&
        git archive "$1" "${USER_DOCS[@]}" ':!tests' | tar -x -C "$MUSTER_ROOT" &&
        ln -s "$PWD/tests" "$MUSTER_ROOT/" && ln -s "$PWD"/bindings/node/{dist,node_modules} "$MUSTER_ROOT/bindings/node/"
}

check_promised() { run_pytest tests/compat/promised -q -rfE --tb short -p no:cacheprovider --numprocesses 0; }

test_old_examples() {
    local -x MUSTER_GO_EXAMPLES=$MUSTER_ROOT/go-examples MUSTER_RUST_EXAMPLES=$MUSTER_ROOT/rust-examples
    go build -C "$MUSTER_ROOT/bindings/go" -ldflags=-s -o "$MUSTER_GO_EXAMPLES/" ./examples/... && build_old_rust_examples &&
        with_python_package promises/python run_pytest "$MUSTER_ROOT/bindings/python" -rfE --numprocesses 3 \
            "${PYTHON_EXAMPLE_TESTS[@]}"
}

# Cargo would compile the dependencies again for another workspace.
build_old_rust_examples() {
    local source
    for source in "$MUSTER_ROOT"/bindings/rust/examples/*.rs; do
        rustc --edition 2024 --cap-lints allow -C strip=debuginfo -L "dependency=$MUSTER_BUILT/deps" \
            --extern "muster_client=$MUSTER_BUILT/libmuster_client.rlib" --out-dir "$MUSTER_RUST_EXAMPLES" "$source" || return
    done
}

# `ffi/install` would link the library again, which takes longer than these tests.
test_old_c_examples() {
    local -x MUSTER_PREFIX=$MUSTER_ROOT/libmuster
    mkdir -p "$MUSTER_PREFIX/lib" && ln -s "$PWD/ffi/include" "$MUSTER_PREFIX/" &&
        ln -s "$MUSTER_BUILT/libmuster.so" "$MUSTER_PREFIX/lib/" && ln -s libmuster.so "$MUSTER_PREFIX/lib/libmuster.so.0" &&
        run_tests 'binary(programs) and test(/^the_(c_example|readme_programs)/)' --test-threads "$WAITING_TESTS"
}

# This also compiles example_test.go.
test_old_go_readme() { go test -C "$MUSTER_ROOT/bindings/go" -v -vet=off -count=1 -run 'Readme|^Example' .; }

test_old_node_readme() {
    env --chdir "$MUSTER_ROOT/bindings/node" node --test --test-name-pattern README \
        --test-reporter=../../tests/lib/node/reporter.mjs test/endpoints.test.mjs
}
