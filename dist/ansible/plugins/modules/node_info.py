#!/usr/bin/python
from __future__ import annotations

DOCUMENTATION = """
module: node_info
short_description: Finds out what this machine is to a crm cluster
description:
  - Fails if crm cannot read the configuration. Changes nothing.
options:
  configuration:
    description: The text of cluster.yaml.
    type: str
    required: true
  authkeys:
    description: The key file with which the machine's own is compared.
    type: str
    required: true
  is_witness:
    description: A witness is not asked about the configuration, because it lacks the agents.
    type: bool
    default: false
"""

import json
import os
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.crm.cluster.plugins.module_utils.program import Crm


def has_our_program(module: AnsibleModule) -> bool:
    """Pacemaker's shell is called `crm` too."""
    return bool(module.get_bin_path("crm") and module.get_bin_path("crmd"))


def has_keys(wanted: str) -> bool:
    try:
        with open("/etc/crm/authkeys", encoding="utf-8") as file:
            return settings(file.read()) == settings(wanted)
    except FileNotFoundError:
        return False


def settings(key_file: str) -> set[str]:
    lines = (line.strip() for line in key_file.splitlines())
    return {line for line in lines if line and not line.startswith("#")}


def read_setup(crm: Crm) -> dict[str, Any]:
    answer = crm.run_with_file(crm.module.params["configuration"], "check", "--json")
    checked = json.loads(answer.stdout or crm.require(answer).stdout)
    if "setup" not in checked:
        crm.module.fail_json(msg="the role needs crm 0.6.0 or later; run crm.cluster.upgrade first")
    if checked["setup"] is None:
        crm.module.fail_json(msg="cluster.yaml is not valid", errors=checked["diagnostics"])
    return checked["setup"]


def main() -> None:
    secret = {"type": "str", "required": True, "no_log": True}
    module = AnsibleModule(
        {"configuration": secret, "authkeys": secret, "is_witness": {"type": "bool", "default": False}},
        supports_check_mode=True,
    )
    is_installed = has_our_program(module)
    if module.params["is_witness"] or not is_installed:
        module.exit_json(changed=False, is_installed=is_installed, cluster=None, node=None, has_state=False)

    crm = Crm(module)
    setup = read_setup(crm)
    status = crm.status() or {}
    module.exit_json(
        changed=False,
        is_installed=True,
        is_running=bool(status),
        has_quorum=status.get("quorum", False),
        has_wanted_keys=has_keys(module.params["authkeys"]),
        has_witness_keys=os.path.exists("/etc/crm/witness.authkeys"),
        **setup,
    )


if __name__ == "__main__":
    main()
