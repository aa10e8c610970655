#!/usr/bin/python
from __future__ import annotations

DOCUMENTATION = """
module: firewall
short_description: Opens ports for the other machines of a crm cluster
description:
  - Adds rules to firewalld and to ufw, if they are active. It never reloads a firewall.
options:
  udp_port:
    description: The port of the heartbeats. They are authenticated, so it is opened for all.
    type: int
    required: true
  tcp_ports:
    description: Ports, or ranges such as 7788-7799, that only the peers may reach.
    type: list
    elements: str
    default: []
  peers:
    description: The addresses of the nodes.
    type: list
    elements: str
    default: []
"""

import itertools
import os

from ansible.module_utils.basic import AnsibleModule

ENGLISH = {"LC_ALL": "C", "LANGUAGE": "C"}


def open_firewalld(module: AnsibleModule, tcp: list[tuple[str, str]]) -> bool:
    program = module.get_bin_path("firewall-cmd")
    if not program or module.run_command([program, "--state"])[0] != 0:
        return False

    rules = [f"port={module.params['udp_port']}/udp"]
    for peer, ports in tcp:
        source = f"family={'ipv6' if ':' in peer else 'ipv4'} source address={peer}"
        rules.append(f"rich-rule=rule {source} port port={ports} protocol=tcp accept")

    # An interface without a zone of its own is in the default zone.
    default = module.run_command([program, "--get-default-zone"], check_rc=True)[1]
    active = module.run_command([program, "--get-active-zones"], check_rc=True)[1]
    lines = (default + active).splitlines()
    zones = {line.split()[0] for line in lines if line and not line[0].isspace()}

    changed = False
    for zone, lasting, rule in itertools.product(sorted(zones), ([], ["--permanent"]), rules):
        command = [program, f"--zone={zone}", *lasting]
        if module.run_command([*command, f"--query-{rule}"])[0] != 0:
            changed = True
            if not module.check_mode:
                module.run_command([*command, f"--add-{rule}"], check_rc=True)
    return changed


def open_ufw(module: AnsibleModule, tcp: list[tuple[str, str]]) -> bool:
    program = module.get_bin_path("ufw")
    if not program or not os.path.exists("/etc/ufw/ufw.conf"):
        return False
    with open("/etc/ufw/ufw.conf", encoding="utf-8") as file:
        if "ENABLED=yes" not in file.read().split():
            return False

    # These are the spellings in which ufw lists its rules.
    rules = [f"allow {module.params['udp_port']}/udp"]
    rules += [f"allow from {peer} to any port {ports.replace('-', ':')} proto tcp" for peer, ports in tcp]
    added = module.run_command([program, "show", "added"], check_rc=True, environ_update=ENGLISH)[1]
    missing = [rule for rule in rules if f"ufw {rule}" not in added]
    for rule in missing if not module.check_mode else ():
        module.run_command([program, *rule.split()], check_rc=True)
    return bool(missing)


def main() -> None:
    strings = {"type": "list", "elements": "str", "default": []}
    module = AnsibleModule(
        {"udp_port": {"type": "int", "required": True}, "tcp_ports": strings, "peers": strings},
        supports_check_mode=True,
    )
    tcp = list(itertools.product(module.params["peers"], module.params["tcp_ports"]))
    module.exit_json(changed=any([open_firewalld(module, tcp), open_ufw(module, tcp)]))


if __name__ == "__main__":
    main()
