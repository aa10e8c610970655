# shellcheck shell=bash
# What tests/ansible/run checks. Each scenario is a week in the life of one cluster.

# write_cluster NODE...   the rest of the file comes from the standard input
write_cluster() {
    local name
    {
        printf 'cluster: shop\nheartbeat: {deadtime: 5s}\nfencing: none\nnodes:\n'
        for name; do echo "  $name: {links: [192.0.2.1${numbers[$name]}]}"; done
        cat
    } >cluster.yaml
}

# The first play of the manual.
write_manual_play() {
    awk '/^```/ { inside = !inside && !seen; seen += inside; next } inside' \
        "$source_tree/docs/how-to/automate-with-ansible.md" >site.yml
    echo "crm_repository_key={{ lookup('file', 'crm.asc') }}" >>hosts
}

all_online() { status_is "$1" "[.nodes[] | select(.state == \"online\" and .voter)] | length == $2"; }
has_no_problem() { soon on "$1" 'crm status --check'; }
serves() { curl --silent --max-time 2 --head "http://$1/" | grep -i '^x-node'; }

scenario_three_nodes() {
    local group='groups: {front: {resources: [vip: 192.0.2.100/24]}}'
    install alpha beta
    inventory alpha beta
    write_manual_play
    write_cluster alpha beta <<<"$group"
    play 0 site.yml --check
    on alpha '! command -v crm'
    play 2 site.yml --limit alpha
    says 'but beta may be'
    on alpha 'test ! -e /var/lib/crm/state'
    play 0 site.yml
    all_online beta 2

    install gamma
    inventory alpha beta gamma
    write_manual_play
    write_cluster alpha beta gamma <<<"$group"
    on gamma 'hostname debian'
    play 2 site.yml
    says 'cluster.yaml has no node with the host name of gamma'
    on gamma 'hostname gamma.example.org'
    play 0 site.yml
    all_online beta 3

    # An edit is applied while the first host is off. Ansible's 4 says that a host was unreachable.
    on beta 'crm keygen --rotate'
    power_off alpha
    soon status_is beta '.quorum and .coordinator != "alpha"'
    echo 'checks: {uplink: {ping: 192.0.2.1}}' >>cluster.yaml
    play 4 site.yml
    says 'keys differ from crm_authkeys'
    on gamma 'crm config | grep -q uplink'

    install alpha
    play 2 site.yml --limit alpha
    play 0 site.yml
    all_online beta 3
    has_no_problem alpha
}

scenario_proxy() {
    sed -n '/^```haproxy/,/^```$/{/^```/!p}' "$source_tree/docs/layouts/proxy-pair.md" |
        sed 's/192.0.2.21/192.0.2.1/' >haproxy.cfg
    sed -E 's/, 10\.0\.0\.[12]//' "$source_tree/docs/layouts/proxy-pair.yaml" >cluster.yaml
    echo 'heartbeat: {deadtime: 5s}' >>cluster.yaml
    echo 'alerts: [{webhook: "http://192.0.2.1/hook?token=Zq81xTokenW"}]' >>cluster.yaml
    echo Zq81xTokenW >>secrets
    install alpha beta
    inventory alpha beta
    play 0 proxy-pair.yml
    serves 192.0.2.100
    play 0 proxy-pair.yml
    changes_nothing

    cp cluster.yaml good.yaml
    sed -i 's/prefer/prefre/; s/webhook/wbehook/' cluster.yaml
    play 2 proxy-pair.yml --check
    says prefre
    cp good.yaml cluster.yaml

    # A colleague changes the address by hand.
    on beta 'sed -i s/192.0.2.100/192.0.2.105/ /etc/crm/cluster.yaml && crm apply --yes --wait'
    play 0 proxy-pair.yml --check
    says '192.0.2.105/24 -> 192.0.2.100/24'
    play 2 proxy-pair.yml
    says 'set crm_allow_interruption'
    serves 192.0.2.105
    play 0 proxy-pair.yml -e crm_allow_interruption=true
    serves 192.0.2.100

    upgrade_package
    reinstall_in_pair alpha beta proxy-pair.yml
    serves 192.0.2.100
}

upgrade_package() {
    local daemon='systemctl show --property MainPID --value crmd' before
    dpkg-deb --raw-extract packages/*.deb newer
    sed -i 's/^Version: .*/&+1/' newer/DEBIAN/control
    dpkg-deb -Znone --build newer packages/newer.deb
    GNUPGHOME=$PWD/gnupg "$source_tree/dist/build-repositories" --key 'crm test repository' packages repository

    before=$(on alpha "$daemon")
    play 0 crm.cluster.upgrade -e crm_hosts=shop
    [ "$(on alpha "$daemon")" != "$before" ] || die "alpha has its old daemon"
    on beta 'dpkg-query --show crm | grep -F +1'
    serves 192.0.2.100 | grep alpha
    play 0 crm.cluster.upgrade -e crm_hosts=shop
    changes_nothing
    play 0 crm.cluster.upgrade -e crm_hosts=shop -e "crm_package=crm=$(dpkg-deb --field "$package" Version)"
    on beta '! dpkg-query --show crm | grep -F +1'
}

# reinstall_in_pair NAME SURVIVOR PLAYBOOK   without fencing, only an operator can say that the old machine is gone
reinstall_in_pair() {
    install "$1"
    [ "$3" != postgresql-pair.yml ] || create_database "$1"
    soon status_is "$2" '.quorum | not'
    play 2 "$3"
    says "crm confirm-dead $1"
    on "$2" "crm confirm-dead $1 --i-am-certain $1"
    play 0 "$3"
    all_online "$2" 2
}

# As the package does. The overlay shows this machine's own database.
create_database() {
    on "$1" 'rm -rf /etc/postgresql/* /var/lib/postgresql/*; mkdir -p /var/log/postgresql /run/postgresql
        chown postgres /var/log/postgresql /run/postgresql; pg_createcluster --start 15 main >/dev/null'
}

scenario_postgresql() {
    local sql='PGPASSWORD=Zq81xPasswordW psql -h 192.0.2.100 -U replicator postgres -Atc'
    echo Zq81xPasswordW | tee -a secrets >replicator.password
    sed -n '/^services:/,${s/192.0.2.254/192.0.2.1/; p}' "$source_tree/docs/layouts/postgresql.yaml" |
        write_cluster alpha beta
    install alpha beta
    create_database alpha
    create_database beta
    inventory alpha beta
    play 0 postgresql-pair.yml
    on beta "$sql 'create table orders as select 42'"
    play 0 postgresql-pair.yml
    changes_nothing

    soon status_is beta '.services[0].managed.ledger.paired and (.problems | map(select(.gravity != "note")) == [])'
    reinstall_in_pair alpha beta postgresql-pair.yml
    soon on beta 'crm migrate pg alpha --yes'
    soon on beta "$sql 'select * from orders' | grep -x 42"
}

scenario_witness() {
    install alpha beta gamma
    on alpha 'sed -i s/IPV6=yes/IPV6=no/ /etc/default/ufw; ufw logging off; ufw --force enable'
    on beta 'systemctl start firewalld'
    inventory alpha beta 'gamma crm_witness=true'
    write_manual_play
    write_cluster alpha beta <<<$'witness: 192.0.2.13\ngroups: {front: {resources: [vip: 192.0.2.100/24]}}'
    play 0 site.yml
    soon status_is alpha '.witness.state == "online" and .witness.voter'
    play 0 site.yml
    changes_nothing

    # With the witness's vote, the pair needs no operator for either.
    install alpha
    soon status_is beta '.quorum and .coordinator == "beta"'
    play 0 site.yml
    install gamma
    play 0 site.yml
    soon status_is alpha '.witness.state == "online" and .witness.voter'
    has_no_problem alpha
}
