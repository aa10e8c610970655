# shellcheck shell=bash
# Runs the steps of tests/run in the foreground and in the background, and cleans up after them.

declare -A job_pids=()
failed_parts=()
scratch=''

say() { printf '\n== %s\n' "$*" >&2; }
die() { printf 'tests/run: %s\n' "$*" >&2; exit 1; }
note() { printf 'note: %s\n' "$*" >&2; }

step() {
    say "$1 (at $SECONDS s)"
    "$1"
    [ ${#failed_parts[@]} = 0 ] || die "these parts of $1 failed: ${failed_parts[*]}"
}

# part NAME COMMAND...   runs one part of a long step. After a failure the step goes on, and fails at its end.
# The file CRM_PASSED_PARTS lists the parts that have passed, so that `tests/run all` can resume within a level.
part() {
    local name=$1 began=$SECONDS passed=${CRM_PASSED_PARTS:-/dev/null}
    shift
    if grep -qsxF "$name" "$passed"; then
        note "$name has passed earlier"
        return
    fi

    say "$name (at $SECONDS s)"
    if "$@"; then echo "$name" >>"$passed"; else failed_parts+=("$name"); fi
    say "$name took $((SECONDS - began)) s"
}

# start_job NICENESS STEP   runs a step in the background
start_job() {
    mkdir -p "$target/jobs"
    # In a session of its own, so that one signal ends all its processes.
    setsid tests/run --job "$@" >"$target/jobs/$2.log" 2>&1 </dev/null &
    job_pids[$2]=$!
}

run_job() {
    renice -n "$1" -p $$ >/dev/null || true
    # Where the kernel shares time between sessions first, only the session's niceness counts.
    [ ! -e /proc/$$/autogroup ] || echo "$1" >/proc/$$/autogroup || true
    "$2"
}

# finish_job STEP   waits for a step in the background, and prints its output
finish_job() {
    local status=0
    say "waiting for $1 (at $SECONDS s)"
    wait "${job_pids[$1]}" || status=$?
    unset "job_pids[$1]"
    cat "$target/jobs/$1.log"
    [ "$status" = 0 ] || die "the step $1 failed with exit code $status"
}

# The tests' files lie in memory where there is enough of it. Compilers keep a disk busy for seconds, and the nodes' lease is
# shorter. No test needs the host's disk: a killed node keeps the page cache anyway.
scratch_in_memory() {
    [ "$(id -u)" = 0 ] && [ "$(awk '/^MemAvailable/ { print int($2 / 2^20) }' /proc/meminfo)" -ge 10 ] || return 0
    scratch=$(mktemp -d /tmp/crm.XXX)
    chmod 1777 "$scratch"
    mount -t tmpfs crm-tests "$scratch" || note "the tests' files lie on the disk"
    export TMPDIR=$scratch
}

clean_up() {
    local status=$? pid
    for pid in "${job_pids[@]}"; do kill -- "-$pid" 2>/dev/null || true; done
    [ -n "$scratch" ] || return 0
    if [ "$status" != 0 ] && mkdir -p "$target/failed" && cp -a "$scratch"/crm-laboratory-* "$target/failed" 2>/dev/null; then
        note "the files of the failed laboratories are now in $target/failed"
    fi
    umount --lazy "$scratch" 2>/dev/null || true
    rm -rf --one-file-system "$scratch" || true
}
