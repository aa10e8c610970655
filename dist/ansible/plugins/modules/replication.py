#!/usr/bin/python
from __future__ import annotations

DOCUMENTATION = """
module: replication
short_description: Brings this node's copies of the managed services into use
description:
  - Runs C(crm service init) for a service that has never had a primary.
  - On a new node, runs C(crm service rejoin) for a service whose package has created a database.
    That database is set aside, and not deleted.
options:
  first_primaries:
    description: For each service, the node that has its data at first.
    type: dict
    default: {}
  is_new:
    description: Whether this node has just joined the cluster.
    type: bool
    default: false
  timeout:
    description: The seconds to wait for this node's reports.
    type: int
    default: 300
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.crm.cluster.plugins.module_utils.program import Crm


def managed_services(status: dict[str, Any]) -> dict[str, Any]:
    services = [service for service in status["services"] if service.get("managed")]
    return {it["id"]: it["managed"] for it in services if status["node"] in it["managed"]["nodes"]}


def has_other_database(crm: Crm, name: str, node: str) -> bool:
    def own_copy(status: dict[str, Any]) -> dict[str, Any]:
        return managed_services(status)[name]["copies"].get(node, {})

    def has_reported(status: dict[str, Any]) -> bool:
        return own_copy(status).get("data", "unknown") != "unknown"

    is_new = crm.module.params["is_new"]
    status = crm.wait_until(f"{node} reports its copy of {name}", lambda it: not is_new or has_reported(it))
    own, shared = own_copy(status).get("system"), managed_services(status)[name]["ledger"]["system"]
    return bool(own and shared) and own != shared


def needed_command(crm: Crm, name: str, service: dict[str, Any], node: str) -> list[str] | None:
    module = crm.module
    if service["ledger"] is None:
        first = module.params["first_primaries"].get(name)
        if first not in service["nodes"]:
            nodes = " or ".join(service["nodes"])
            module.fail_json(msg=f"name the node with the data of {name} in crm_first_primaries: {nodes}")
        return ["init", name] if first == node else None

    # The node that has just run `init` has dealt with the other copies.
    has_history = service["ledger"]["opened"] and node not in service["ledger"]["renew"]
    if not (has_history and has_other_database(crm, name, node)):
        return None
    if not module.params["is_new"]:
        module.fail_json(msg=f"{node} has another database; `crm service rejoin {name} {node}` sets it aside")
    return ["rejoin", name, node]


def main() -> None:
    module = AnsibleModule(
        {
            "first_primaries": {"type": "dict", "default": {}},
            "is_new": {"type": "bool", "default": False},
            "timeout": {"type": "int", "default": 300},
        },
        supports_check_mode=True,
    )
    crm = Crm(module)
    status = crm.status()
    commands = []
    for name, service in managed_services(status).items() if status else ():
        command = needed_command(crm, name, service, status["node"])
        if command:
            commands.append(" ".join(["crm service", *command]))
        if command and not module.check_mode:
            crm.require(crm.run("service", *command, "--yes"))
    module.exit_json(changed=bool(commands), commands=commands)


if __name__ == "__main__":
    main()
