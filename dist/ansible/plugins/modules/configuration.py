#!/usr/bin/python
from __future__ import annotations

DOCUMENTATION = """
module: configuration
short_description: Puts a cluster.yaml into force
description:
  - Runs C(crm plan), whose output is the diff, and then C(crm apply).
options:
  text:
    description: The text of cluster.yaml.
    type: str
    required: true
  allow_interruption:
    description: Whether the change may stop, restart or move a running group.
    type: bool
    default: false
  options:
    description: Further options of C(crm apply).
    type: list
    elements: str
    default: []
  wait:
    description: Whether to wait until the groups run, unless the cluster cannot start any.
    type: bool
    default: false
  timeout:
    description: The seconds to wait for the groups.
    type: int
    default: 300
"""

import json

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.crm.cluster.plugins.module_utils.program import Crm, describe_problems


def apply(crm: Crm) -> dict:
    module, text = crm.module, crm.module.params["text"]
    shown = crm.require(crm.run_with_file(text, "plan", "--json"))
    plan = json.loads(shown.stdout)
    if not plan["changed"]:
        return {"changed": False}

    diff = {"prepared": shown.stderr}
    interruptions = [it["text"] for it in plan["changes"] if it["effect"] == "interrupts"]
    if interruptions and not module.params["allow_interruption"]:
        refusal = "set crm_allow_interruption, because the change interrupts a group: "
        refusal += "; ".join(interruptions)
        if not module.check_mode:
            module.fail_json(msg=refusal, diff=diff)
        module.warn(f"before the real run, {refusal}")

    if not module.check_mode:
        crm.require(crm.run_with_file(text, "apply", "--yes", *module.params["options"]), diff=diff)
    return {"changed": True, "diff": diff}


def wait_for_groups(crm: Crm) -> None:
    status = crm.status()
    if status and status["quorum"] and not status["maintenance"]:
        options = ["--wait", "--timeout", str(crm.module.params["timeout"])]
        # Without --yes, this cannot undo an edit that someone has made meanwhile.
        crm.require(crm.run_with_file(crm.module.params["text"], "apply", *options))
    elif status:
        crm.module.warn("the cluster starts no group now. " + ". ".join(describe_problems(status)))


def main() -> None:
    module = AnsibleModule(
        {
            "text": {"type": "str", "required": True, "no_log": True},
            "allow_interruption": {"type": "bool", "default": False},
            "options": {"type": "list", "elements": "str", "default": []},
            "wait": {"type": "bool", "default": False},
            "timeout": {"type": "int", "default": 300},
        },
        supports_check_mode=True,
    )
    crm = Crm(module)
    result = apply(crm)
    if module.params["wait"] and not module.check_mode:
        wait_for_groups(crm)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
