# shellcheck shell=bash
# The levels of tests/run, and the steps that they and the tiers consist of.

# The release from which a rolling upgrade works. What the others have stored is in tests/stored.
previous_release=d915a3cf

mapfile -t slow_tests < <(grep '^[a-z]' tests/runner/slow-unit-tests.txt)
mapfile -t slow_node_tests < <(grep '^[a-z]' tests/runner/slow-node-tests.txt)
mapfile -t failover_tests < <(grep '^[a-z]' tests/runner/quick-failovers.txt)

# ---------------------------------------------------------------- lints
licences() {
    local tool
    tool=$(realpath -m "$target/tools/deny")
    local PATH=$PATH:$tool/bin
    if ! command -v cargo-deny >/dev/null; then
        # conda-forge's build saves three minutes of compiling.
        { command -v micromamba >/dev/null && micromamba create -q -y -p "$tool" -c conda-forge cargo-deny; } >&2 ||
            cargo install --quiet --locked --version 0.22.3 --root "$tool" cargo-deny
    fi
    cargo deny --all-features check bans licenses sources
}

scripts() {
    local file found=()
    while read -r file; do
        if head -n 1 "$file" | grep -qaE '^#!/bin/(ba)?sh'; then found+=("$file"); fi
    done < <(find .ci dist tests resource-agents crm -name .cache -prune -o -type f ! -name '*.rs' -print)
    shellcheck --severity=warning --external-sources "${found[@]}"
    shellcheck --severity=warning --external-sources --check-sourced tests/run
}

# It finds the collection's own modules only where Ansible would have installed them.
ansible_lint() (
    installed=$(mktemp -d)
    trap 'rm -rf -- "$installed"' EXIT
    mkdir -p "$installed/ansible_collections/crm"
    cp -r dist/ansible "$installed/ansible_collections/crm/cluster"
    cd "$installed/ansible_collections/crm/cluster" || exit
    LC_ALL=C.UTF-8 ANSIBLE_COLLECTIONS_PATH=$installed ansible-lint --offline --strict --nocolor </dev/null 2>&1 | cat
)

# rustfmt leaves long comments and strings alone. Lower the limit when the count has fallen.
long_lines() {
    local count limit=2400
    count=$(LC_ALL=C grep -rE --include='*.rs' --exclude-dir=.cache '^.{101,}' crm drbd resource-agents tests | wc -l)
    [ "$count" -le "$limit" ] || die "$count lines of Rust exceed 100 columns, and the limit is $limit; break the new ones"
}

source_lints() {
    lint_packages
    cargo fmt --all --check
    long_lines
    # In a directory of their own, because cargo locks it while the tests need it.
    cargo clippy --target-dir "$target/lints" --all-targets -- -D warnings
    # --all-targets omits the test programs that run only when named.
    cargo clippy --target-dir "$target/lints" --test '*' -- -D warnings
    licences
    scripts
    ansible_lint
}

lints() {
    source_lints
    # The product alone has no breakable rules, so this fails if it tries to break one.
    cargo check --target-dir "$target/lints" -p crm-cli -p crm-daemon
    RUSTDOCFLAGS='-D warnings' cargo doc --target-dir "$target/lints" --quiet --no-deps
}

# ---------------------------------------------------------------- unit tests
# Unoptimised builds never select a package. That would change the features of the libraries, and build them again.
build_tests() {
    cargo test --no-run
    cargo test --no-run --test namespaces
    export CRM_BUILT=1
}

# unit_tests [FILTER...]   nextest is faster, because it runs the tests of several programs at once
unit_tests() {
    local threads=--test-threads=$(($(nproc) + 2))
    if cargo nextest --version >/dev/null 2>&1; then
        cargo nextest run --no-fail-fast "$threads" -- "$@"
    else
        cargo test --no-fail-fast -- "$threads" "$@"
    fi
}

quick_unit_tests() {
    local name skipped=()
    for name in "${slow_tests[@]}"; do skipped+=(--skip "$name"); done
    unit_tests "${skipped[@]}"
}

# Every state of two groups on two nodes, under every command.
# And a sample of the edits of two groups and three resources.
enumerations() { cargo test --test integration -- two_groups_on_two_nodes a_sample_of_edits; }

unit() {
    unit_packages
    unit_tests
}

fuzz() {
    need g++ c++
    tests/fuzz --seconds 30
}

# ---------------------------------------------------------------- the simulator
# simulator ARGUMENT...   optimised, and with the core's assertions and overflow checks
simulator() { cargo run --quiet --profile campaign -p crm-simulation --bin crm-sim -- "$@"; }

simulator_tests() { cargo test -p crm-simulation --test simulation --profile campaign; }

short_simulation() { cargo run --quiet --bin crm-sim -- --seeds 1; }

simulation() {
    # A number of seeds and no time, so that a busy machine tests as much as a quiet one.
    simulator --seeds "${CRM_SEEDS:-20}"
    random_operators "${CRM_SEEDS:-20}"
    simulator_tests
}

# random_operators SEEDS   each seed has a hundred steps
random_operators() {
    local operator
    for operator in operator requires replicated postgresql proxy; do
        simulator --directed "random-$operator" --from "${CRM_SEED:-97000}" --seeds "$1"
    done
}

simulation-long() {
    simulator --time 300
    cargo test --profile campaign -p crm-core --test integration -- --ignored --nocapture --test-threads=1 placement_enumeration:: edit_enumeration::
    random_operators 200
}

# ---------------------------------------------------------------- real daemons in namespaces
# Without the package crm-simulation, the programs cannot break a rule, just like the shipped ones.
optimised() { cargo build --release -p crm-cli -p crm-daemon --bin crm --bin crmd; }

# The nodes start the program for every agent call and status query. Unoptimised, that would be half of their work.
use_optimised_program() {
    optimised
    CRM_PROGRAM=$(realpath "$target/release/crm")
    export CRM_PROGRAM
}

# The agents of servers, with the servers themselves.
servers() { CRM_TEST_REQUIRE_ALL=1 cargo test --test servers -- --ignored --test-threads=3; }

# Five at a time: each has daemons, agents and a client of its own, and mostly waits.
nodes() { cargo test --test namespaces -- --test-threads=5 "$@"; }

quick_failovers() { nodes --exact "${failover_tests[@]}"; }

landing_nodes() {
    local name skipped=()
    for name in "${slow_node_tests[@]}" "${failover_tests[@]}"; do skipped+=(--skip "$name"); done
    nodes "${skipped[@]}"
}

namespaces() {
    namespaces_packages
    part servers servers
    use_optimised_program
    # The test harness prints each test's time only with this variable, which the compiler must not see.
    part nodes cargo test --config "target.'cfg(unix)'.runner = ['env', 'RUSTC_BOOTSTRAP=1']" --test namespaces -- \
        --test-threads=5 -Z unstable-options --report-time
}

# The four databases side by side.
campaign() {
    namespaces_packages
    use_optimised_program
    scratch_in_memory
    nodes --ignored --nocapture i8_campaign_
}

has_history() { tests/released "$previous_release" --there; }

lints_and_previous_release() {
    source_lints
    enumerations
    if has_history; then tests/released "$previous_release"; fi
}

upgrade() {
    node_packages
    local program
    program=$(tests/released "$previous_release")
    CRM_RELEASED=$program nodes --ignored upgrade::
}

load() {
    node_packages
    use_optimised_program
    cargo test --test namespaces -- --ignored --nocapture load::
}

standbys() {
    namespaces_packages
    nodes --ignored sbd:: mounted_disk:: i11_soak an_alert_that_its_sender_cannot_deliver_comes_from_another_node
}

operator() {
    node_packages
    need resource-agents /usr/lib/ocf/resource.d/heartbeat
    need redis-server redis-server
    nodes --ignored --nocapture random_operator::
    nodes --ignored --nocapture typist::
}

imports() {
    node_packages
    need pacemaker-cli-utils crm_simulate keepalived keepalived resource-agents /usr/lib/ocf/resource.d/heartbeat
    cargo test --test integration -- --ignored --nocapture every_option:: pacemaker_placement::
    nodes --ignored --nocapture imported_files
    use_optimised_program
    nodes --ignored --nocapture keepalived_handover::
}

replicas() {
    namespaces_packages
    CRM_MYSQLD=$(conda_program mysql-server 8.0 mysqld)
    CRM_RELEASED=$(tests/released "$previous_release")
    export CRM_MYSQLD CRM_RELEASED
    use_optimised_program
    part agents nodes --ignored --nocapture redis:: mariadb:: a_planned_move_loses_nothing mysql_sessions::
    part faults nodes --ignored --nocapture campaign:: --skip i8_campaign_ --skip channels::
    need systemd /lib/systemd/systemd dbus dbus-daemon rsync rsync jq jq
    part whole-server tests/debian/whole-server-mysql "$CRM_PROGRAM" "$CRM_MYSQLD"
    need mmdebstrap mmdebstrap
    part debian-13 in_debian_13 i8_campaign_
    CRM_REDIS=valkey part valkey in_debian_13 i8_campaign_on_redis
}

# in_debian_13 FILTER
in_debian_13() {
    cargo test --config "target.'cfg(unix)'.runner = ['$PWD/tests/in-debian-13']" --test namespaces -- \
        --ignored --nocapture --test-threads=3 "$1"
}

page() {
    namespaces_packages
    need chromium-driver chromedriver prometheus promtool apache2-utils htpasswd
    cargo build --bins
    part browser tests/debian/status-page
    need systemd /lib/systemd/systemd dbus dbus-daemon haproxy haproxy jq jq
    part service tests/debian/web-service "$target/debug/crm"
    part rules promtool test rules dist/monitoring/alerts.test.yml
    part prometheus nodes --ignored prometheus::
    part channels nodes --ignored --nocapture channels::
}

postgresql() {
    namespaces_packages
    need pgbackrest pgbackrest patroni patroni python3-etcd /usr/lib/python3/dist-packages/etcd tini tini
    use_optimised_program
    local version
    for version in 13 14 15 16 17 18; do part "version-$version" tests/postgresql-versions "$version"; done
    part procedures nodes --ignored --nocapture postgresql::procedures postgresql::large
}

stores() {
    namespaces_packages
    CRM_MINIO=$(conda_program minio-server 2025.01.20.14.49.07 minio)
    # This one ignores a condition, and must be refused.
    CRM_OLD_MINIO=$(conda_program minio-server 2023.08.23.10.07.06 minio)
    export CRM_MINIO CRM_OLD_MINIO
    nodes --include-ignored --nocapture witness_store
}

package() { ansible_scenarios postgresql; }

ansible() { ansible_scenarios three-nodes proxy witness; }

# ansible_scenarios NAME...
ansible_scenarios() {
    namespaces_packages
    machine_packages
    ansible_packages
    need ufw ufw firewalld firewall-cmd dbus dbus-daemon
    optimised
    dist/build-deb "$target/ansible/crm.deb"
    local scenario
    for scenario; do
        part "$scenario" tests/ansible/run "$target/ansible/crm.deb" "$scenario"
    done
}

# ---------------------------------------------------------------- virtual machines
machine_images() { tests/machines/prepare; }

# Builds the images and the package that the machines install.
prepare_machines() {
    machine_packages
    local images
    images=$(tests/machines/prepare)
    optimised
    # An emulated machine would need most of a minute to decompress the package.
    DPKG_DEB_COMPRESSOR_TYPE=none dist/build-deb "$(dirname "$images")/crm.deb"
}

# machine_tests [FILTER...]   each test is a part, because it takes minutes
machine_tests() {
    local names name
    names=$(cargo test --test machines -- --list "$@" | sed -n 's/: test$//p')
    [ -n "$names" ] || die "no test in virtual machines matches: $*"
    for name in $names; do part "$name" cargo test --test machines -- --include-ignored --nocapture --exact "$name"; done
}

# The long tests that are part of the gate.
gate_machine_tests=(the_page_leads_to_a_row_that_survives_a_power_cut r46_the_standby_takes_over_early_and_the_old_owner_rejoins
    r45_an_operator_moves_the_group_off_a_disk_that_hangs)

machines() {
    tests/machines/prepare fresh
    prepare_machines
    part short cargo test --test machines
    machine_tests "${gate_machine_tests[@]}"
    CRM_FAULTS=20 machine_tests i8_campaign_on_drbd
}

database_on_drbd() {
    prepare_machines
    cargo test --test machines -- --nocapture takeover::
}

campaign-machines() {
    tests/machines/prepare services
    prepare_machines
    machine_tests _campaign_
}

accounts() {
    need prometheus-alertmanager prometheus-alertmanager
    tests/machines/prepare services
    prepare_machines
    machine_tests accounts::
}

machines-long() {
    need resource-agents /usr/lib/ocf/resource.d/heartbeat etcd-server etcd openssl openssl
    need sbd sbd fence-agents fence_sbd
    tests/machines/prepare servers
    tests/machines/prepare services
    tests/machines/prepare postgresql
    tests/machines/prepare podman
    tests/machines/prepare peers
    tests/machines/prepare fresh
    tests/machines/prepare selinux
    tests/machines/prepare wiki
    note "the tests that need DRBD 9 are left to the level drbd-9"
    prepare_machines
    machine_tests --ignored --skip ansible:: --skip drbd9:: --skip storage:: --skip stalls:: --skip clean_reboots:: \
        --skip campaign:: "${gate_machine_tests[@]/#/--skip=}"
}

stalls() {
    namespaces_packages
    part namespaces nodes --ignored stalls:: stuck_disk::
    prepare_machines
    machine_tests --ignored stalls:: clean_reboots::
}

storage() {
    tests/machines/prepare storage
    prepare_machines
    machine_tests --ignored storage::
}

drbd-9() {
    [ -d "${CRM_DRBD_MODULES:-}" ] || die "set CRM_DRBD_MODULES to a folder with DRBD 9's modules; see tests/README.md"
    prepare_machines
    part machines cargo test --test machines
    machine_tests --ignored drbd9::
}

debian-13() {
    local -x CRM_DEBIAN=13 CRM_MACHINES_CACHE=$PWD/tests/.cache/machines-13
    local image
    for image in fresh services postgresql; do tests/machines/prepare "$image"; done
    prepare_machines
    part machines cargo test --test machines
    ansible_packages
    machine_tests --ignored ansible:: getting_started:: postgresql:: proxy_pair:: reboot::
}

# ---------------------------------------------------------------- other platforms and packages
aarch64() {
    unit_packages
    need gcc-aarch64-linux-gnu aarch64-linux-gnu-gcc libc6-dev-arm64-cross /usr/aarch64-linux-gnu/include/stdio.h
    tests/aarch64
}

release() {
    need lowdown lowdown rpm rpmbuild python3-venv /usr/share/doc/python3-venv lintian lintian rpmlint rpmlint
    need gpg gpg gpg-agent gpg-agent apt-utils apt-ftparchive createrepo-c createrepo_c mmdebstrap mmdebstrap
    lint_packages
    local actionlint
    actionlint=$(conda_program actionlint 1.7.12 actionlint)
    part workflows "$actionlint"

    dist/build-packages "$target/packages"
    part packages tests/debian/packages "$target/packages"
    part repositories tests/debian/repositories "$target/packages"
    part update-command tests/debian/update-command
}
