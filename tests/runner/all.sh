# shellcheck shell=bash
# `tests/run all`: runs every level that has not yet passed with these sources, and prints one table.

# A result counts only for the files that it was obtained with.
source_digest() {
    find . \( -name .git -o -name .cache -o -name __pycache__ -o -name target -o -samefile "$target" \) -prune -o -type f -print0 |
        LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c1-12
}

# record_level LEVEL DIRECTORY   runs a level in a process of its own, so that its failure ends nothing else
record_level() {
    local level=$1 log=$2/$1.log began=$SECONDS result=passed environment=(-u CRM_DRBD_MODULES)
    # The other levels with machines test DRBD 8.4.
    [ "$level" != drbd-9 ] || environment=()

    say "$level: the output goes to $log"
    env "${environment[@]}" CRM_PASSED_PARTS="$2/$level.parts" tests/run "$level" >>"$log" 2>&1 || result=FAILED
    echo "$result $((SECONDS - began))" >"$2/$level.result"
}

all() {
    local level results result seconds failed=0
    mkdir -p "$target"
    results=$target/all/$(source_digest)
    mkdir -p "$results"

    for level in "${levels[@]}"; do
        grep -qs '^passed' "$results/$level.result" || record_level "$level" "$results"
    done

    printf '\n%-14s %-7s %8s  %s\n' level result seconds output
    for level in "${levels[@]}"; do
        read -r result seconds <"$results/$level.result"
        printf '%-14s %-7s %8d  %s\n' "$level" "$result" "$seconds" "$results/$level.log"
        [ "$result" = passed ] || failed=$((failed + 1))
    done
    printf '\n%d passed, %d failed\n' $((${#levels[@]} - failed)) "$failed"
    [ "$failed" = 0 ]
}
