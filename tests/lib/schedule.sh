# Runs the steps, side by side where that cannot disturb them. Sourced by tests/run.

# These only compute, and have no deadlines in real time. They run one after the other, in the CPU time that the other
# steps leave unused.
readonly COMPUTING=(core lint scenarios doctests model)

# These mostly wait for real processes, so two run at a time, the longest first.
readonly WAITING=(agent go ui servers async slow conformance node python examples sanitizer registration ffi promises)

# These follow one at a time, because other real processes could delay theirs. All remaining steps run last, and alone.
# That includes `chaos`: each of its programs has a session, and a kernel that groups sessions gives that no more CPU
# time than the session of the computing steps, whatever their niceness.
readonly SENSITIVE=(cluster)

# Prints the names of the functions that install the tools of these steps.
needs_of() { declare -F "${@/#/needs_}"; }

# `is_among WORD WORD...`
is_among() { [[ " ${*:2} " == *" $1 "* ]]; }

readonly BUILD_STEP="build:compile the binaries, the libraries and the tests"

# Builds what these steps need.
step_build() {
    local name build=build_quick
    for name in "$@"; do
        is_among "$name" "${STEPS[@]%%:*}" "${QUICK_STEPS[@]%%:*}" || { build=build_all && break; }
        is_among "$name" "${QUICK_STEPS[@]%%:*}" || build=build_basic
    done
    "$build"
}

# `execute_step NAME ARGUMENT...`. The tools are installed by now, but `needs_NAME` also sets their variables.
execute_step() {
    { ! needs_of "$1" >/dev/null || "needs_$1"; } && "step_$1" "${@:2}"
}

# `run_step NAME ARGUMENT...`: executes a step under a supervisor of its own. Only its log lists the passed tests.
run_step() {
    local name=$1 start=$SECONDS status TIMEFORMAT='%0U + %0S' priority=()
    ! is_among "$name" "${COMPUTING[@]}" || priority=(nice -n 19)
    printf '%s\n' "$BUILD_STEP" "${ALL_STEPS[@]}" | sed -n "s/^$name:/==== $name: /p"
    # The step counts as failed unless it reaches its end.
    echo 1 >"$results/$name.status" && echo 0 >"$results/$name.seconds"
    { time "${priority[@]}" python3 tests/lib/supervise.py step tests/run --supervised-step "$@" 2>&1 </dev/null; } \
        2>"$results/$name.cpu" | tee "$results/$name.log" | sed -uE "/$PROGRESS/d; s/^/$name | /"
    status=${PIPESTATUS[0]}
    echo "$status" >"$results/$name.status"
    echo $((SECONDS - start)) >"$results/$name.seconds"
    printf -- '---- %s: %s, %d s\n' "$name" "$([ "$status" = 0 ] && echo ok || echo FAILED)" $((SECONDS - start))
    return "$status"
}

# Runs those of these steps that are $selected, and that no other call has taken.
take_steps() {
    local name
    trap 'exit 130' INT
    for name in "$@"; do
        ! is_among "$name" "${selected[@]}" || ! mkdir "$results/taken/$name" 2>/dev/null || run_step "$name"
    done
}

run_steps() {
    local name selected=("$@")
    rm -rf "$results" && mkdir -p "$results/taken" || die "cannot write to $results"
    run_step build "$@" || return
    MUSTER_BIN=$(realpath -m "$TARGET/debug/muster")
    export MUSTER_BIN
    take_steps "${COMPUTING[@]}" &
    take_steps "${WAITING[@]}" &
    take_steps "${WAITING[@]}"
    wait $!
    take_steps "${SENSITIVE[@]}"
    wait
    take_steps "${ALL_STEPS[@]%%:*}"
}
