# Summarizes the logs that the steps have written to $results. Sourced by tests/run.

# The lines in which nextest, pytest, Go and Node.js list the tests that need no attention.
readonly PROGRESS='^ *(PASS \[|[0-9.]+s (call|setup|teardown) |=+ slowest |--- PASS: |=== [A-Z]+ |PASSED )'

# Prints the number before a word: `number "3 passed; 0 failed" failed` prints 0.
number() {
    local found
    found=$(grep -oE "[0-9]+ $2" <<<"$1" | head -1)
    echo "${found%% *}" | grep . || echo 0
}

# Prints `PASSED FAILED` for a step, from the test runners' summaries. A step without a summary counts as one test.
count() {
    local status=$1 ok=0 bad=0 line
    while IFS= read -r line; do
        case $line in
            *"Summary ["*" run: "* | "test result: "* | [0-9]*" passed"*" in "[0-9]* | [0-9]*" failed in "[0-9]*) ;;
            *) continue ;;
        esac
        ok=$((ok + $(number "$line" passed)))
        bad=$((bad + $(number "$line" failed) + $(number "$line" "timed out")))
    done < <(sed 's/\x1b\[[0-9;]*m//g' "$2")
    [ $((ok + bad)) = 0 ] && [ "$status" = 0 ] && ok=1
    [ "$bad" = 0 ] && [ "$status" != 0 ] && bad=1
    echo "$ok $bad"
}

# Prints the names of the failed tests in a log, and the first of their messages. CI may keep only the end of the output.
failures() {
    local text
    text=$(sed 's/\x1b\[[0-9;]*m//g; s/^ *//' "$1")
    grep -E '^(FAIL|TIMEOUT|ABORT|SIG[A-Z]+) +\[|^(FAILED|ERROR) [a-z]' <<<"$text" | sort -u | head -50
    {
        grep -E -m 3 -A 6 '^FAILED js::|^--- FAIL: |^E  |^thread .* panicked at ' <<<"$text"
        grep -E -m 20 '^([0-9.]+ s +)?FAILED: ' <<<"$text"
        grep -E -m 3 -B 6 '^[A-Za-z_.]*(Error|Exception|Failure|Expired): ' <<<"$text"
    } | cut -c 1-1000 | sed 's/^/    /'
}

# Prints `SECONDS STEP TEST` for each test that nextest, pytest, Go or Node.js has timed.
durations() {
    local log step
    for log in "$results"/*.log; do
        step=$(basename "$log" .log)
        [ ! -e "$results/$step.times" ] || log=$results/$step.times
        sed -nE "s/\x1b\[[0-9;]*m//g
            s/^ *(PASS|FAIL|TIMEOUT) \[ *([0-9.]+)s\].* ([^ ]+ [^ ]+)$/\2 $step \3/p
            s/^([0-9.]+)s call +(.*)/\1 $step \2/p
            s/^(--- PASS:|--- FAIL:|PASSED) (.*) \(([0-9.]+) ?s\)$/\3 $step \2/p" "$log"
    done | sort -u
}

slowest_tests() {
    durations | LC_ALL=C sort -rn | tee "$results/durations" | LC_ALL=C awk '
        NR == 1 { printf "%-12s %7s  %s\n", "step", "seconds", "the slowest tests" }
        NR <= 10 { printf "%-12s %7.1f  %s\n", $2, $1, substr($0, length($1 $2) + 3) }
        END { if (NR) print "" }'
}

# `report COMMAND`: prints the table of steps, the slowest tests, what was not covered, the failed tests and the totals.
report() {
    local file name status ok bad cpu all_cpu=0 passed=0 failed=0
    for file in "$results"/*.status; do
        name=$(basename "$file" .status)
        status=$(cat "$file")
        read -r ok bad < <(count "$status" "$results/$name.log")
        [ "$name" = build ] && [ "$status" = 0 ] && ok=0
        passed=$((passed + ok)) failed=$((failed + bad))
        [ "$status" = 0 ] || failures "$results/$name.log" | sed "s/^/$name: /" >>"$results/failures"
        cpu=$(($(tail -1 "$results/$name.cpu"))) all_cpu=$((all_cpu + cpu))
        echo "$(cat "$results/$name.seconds") $name $cpu $ok $bad" >>"$results/table"
    done
    printf '\n%-12s %7s %7s %7s %7s\n' step seconds CPU passed failed
    sort -rn "$results/table" | awk '{ printf "%-12s %7d %7d %7d %7d\n", $2, $1, $3, $4, $5 }'
    printf '%-12s %7d %7d\n\n' total "$SECONDS" "$all_cpu"
    slowest_tests
    [ -n "$1" ] || { echo 'Not covered; `sudo tests/run system` runs these:' && list_steps "${SYSTEM_STEPS[@]}"; }
    [[ $1 != "" && $1 != system ]] || printf '`sudo tests/run release` covers packages, upgrades, benchmarks and long simulations.\n\n'
    [ ! -s "$results/failures" ] || cat "$results/failures"
    printf '%d passed, %d failed\n' "$passed" "$failed" | tee "$results/total"
    [ "$failed" = 0 ]
}
