# shellcheck shell=bash
# `tests/run all` and `tests/run long`: run each level whose files have changed, and print one table.

# levels_of gate|long
levels_of() { awk '/^[a-z]/ { print $1 }' "tests/runner/$1-levels.txt"; }

# files_of LEVEL
files_of() {
    awk -v level="$1" '$1 == level { for (i = 2; i <= NF; i++) print $i }' tests/runner/*-levels.txt |
        sed 's,^PRODUCT$,crm drbd resource-agents Cargo.toml Cargo.lock,; s,^LABORATORY$,tests/src tests/tests/namespaces/support.rs,' |
        tr ' ' '\n'
}

# digest_of FILE...
digest_of() {
    find "$@" \( -name .git -o -name .cache -o -name __pycache__ -o -name target -o -samefile "$target" \) -prune -o -type f -print0 |
        LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c1-12
}

# record_level LEVEL DIRECTORY   runs a level in a process of its own, so that its failure ends nothing else
record_level() {
    local level=$1 began=$SECONDS result=passed environment=(-u CRM_DRBD_MODULES)
    # The other levels with machines test DRBD 8.4.
    [ "$level" != drbd-9 ] || environment=()

    say "$level: the output goes to $2/log"
    env "${environment[@]}" CRM_PASSED_PARTS="$2/parts" tests/run "$level" >>"$2/log" 2>&1 || result=FAILED
    echo "$result $((SECONDS - began))" >"$2/result"
}

# slowest_tests LOG   as the test harness, nextest and `part` print them
slowest_tests() {
    sed -nE 's/^test (\S+) \.\.\. \w+ <([0-9.]+)s>$/\2 \1/p
        s/^ *(PASS|FAIL) \[ *([0-9.]+)s\].* (\S+)$/\2 \3/p
        s/^== (\S+) took ([0-9]+) s$/\2 \1/p' "$1" |
        sort -rn | awk 'NR <= 3 { printf "%37.1f  %s\n", $1 / 60, $2 }'
}

# run_levels gate|long
run_levels() {
    local level files results result seconds total=0 failed=0 table
    mkdir -p "$target"
    table=$(printf '%-18s %-9s %8s  %s' level result minutes 'output, and the slowest tests')

    for level in $(levels_of "$1"); do
        mapfile -t files < <(files_of "$level")
        if [ "$1" = long ] && git diff --quiet "$previous_release" -- "${files[@]}" 2>/dev/null; then
            table+=$(printf '\n%-18s %s' "$level" unchanged)
            continue
        fi

        results=$target/levels/$level-$(digest_of "${files[@]}")
        mkdir -p "$results"
        grep -qs '^passed' "$results/result" || record_level "$level" "$results"
        read -r result seconds <"$results/result"
        [ "$result" = passed ] || failed=$((failed + 1))
        total=$((total + seconds))
        table+=$(
            printf '\n%-18s %-9s %8d  %s\n' "$level" "$result" $(((seconds + 30) / 60)) "$results/log"
            slowest_tests "$results/log"
        )
    done

    printf '\n%s\n\n%d failed; %d minutes in all\n' "$table" "$failed" $(((total + 30) / 60))
    [ "$failed" = 0 ]
}
