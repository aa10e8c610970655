#!/usr/bin/python
from __future__ import annotations

DOCUMENTATION = """
module: wait_for_nodes
short_description: Waits until nodes of a crm cluster are online and have their votes
description:
  - Nodes that the configuration in force does not list are not waited for.
options:
  nodes:
    description: The names of the nodes.
    type: list
    elements: str
    required: true
  timeout:
    description: The seconds to wait.
    type: int
    default: 300
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.crm.cluster.plugins.module_utils.program import Crm


def main() -> None:
    module = AnsibleModule(
        {
            "nodes": {"type": "list", "elements": "str", "required": True},
            "timeout": {"type": "int", "default": 300},
        }
    )
    names = module.params["nodes"]

    def have_joined(status: dict[str, Any]) -> bool:
        nodes = [node for node in status["nodes"] if node["id"] in names]
        return status["quorum"] and all(
            node["state"] == "online" and (node["voter"] or node["never_votes"]) for node in nodes
        )

    Crm(module).wait_until(f"the cluster has a quorum with {', '.join(names)}", have_joined)
    module.exit_json(changed=False)


if __name__ == "__main__":
    main()
