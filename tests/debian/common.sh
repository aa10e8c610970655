# shellcheck shell=bash
# What the tests of the repositories and of the update command share.

# The output of the last command that `quietly` or `refused` has run.
output=/tmp/output

# quietly COMMAND...   shows the output only if the command fails
quietly() { "$@" >"$output" 2>&1 || { cat "$output" >&2; echo "expected success: $*" >&2; return 1; }; }

# refused PATTERN COMMAND...   the command must fail, and for that reason
refused() {
    if "${@:2}" >"$output" 2>&1 || ! grep -Eq "$1" "$output"; then
        cat "$output" >&2
        echo "expected a failure with '$1': ${*:2}" >&2
        return 1
    fi
}

# await COMMAND...   repeats it until it succeeds, for at most a minute
await() {
    local end=$((SECONDS + 60))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { echo "not within a minute: $*" >&2; return 1; }
        sleep 0.1
    done
}

# Serves /tmp/www at http://127.0.0.1, until `stop_server` or the end of the throw-away copy.
start_server() {
    mkdir -p /tmp/www
    python3 -m http.server --bind 127.0.0.1 --directory /tmp/www 80 >/dev/null 2>&1 &
    server=$!
    await bash -c ': </dev/tcp/127.0.0.1/80'
}

stop_server() {
    kill "$server"
    wait "$server" || true
}

# Debian has neither of the two.
prepare_dnf() {
    mkdir -p /etc/yum.repos.d /etc/dnf/vars
    echo 12 >/etc/dnf/vars/releasever
}

# empty_rpm NAME VERSION DIRECTORY [HEADERS]   writes NAME-VERSION.rpm
empty_rpm() {
    printf '%s\n' "Name: $1" "Version: $2" "Release: 1" "Summary: test" "License: MIT" "BuildArch: noarch" "${4:-}" \
        %description %files >/tmp/empty.spec
    quietly rpmbuild -bb --define "_rpmdir $3" --define "_build_name_fmt $1-$2.rpm" /tmp/empty.spec
}
