"""What the role concludes from the answers of `node_info` and from its variables."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ansible.errors import AnsibleFilterError

Facts = Mapping[str, Any]

# `crm drbd create` takes the first free one.
DRBD_PORTS = "7788-7799"


def survey(hosts: Sequence[str], hostvars: Facts) -> dict[str, Any]:
    """Chooses the host that gives the commands, or says why the role must not go on."""
    found = {host: hostvars[host]["crm_node"] for host in hosts}
    nodes = {host: facts for host, facts in found.items() if facts["node"]}
    members = [host for host, facts in nodes.items() if facts["has_state"]]
    members.sort(key=lambda host: (not nodes[host]["has_quorum"], not nodes[host]["is_running"]))

    leader = next(iter(members + [host for host, facts in nodes.items() if is_voter(facts)]), None)
    obstacle = obstacle_to_joining(nodes) if members else obstacle_to_founding(found)
    return {
        "leader": leader,
        "exists": bool(members),
        "hosts": {facts["node"]: host for host, facts in nodes.items()},
        "started": [it["node"] for it in nodes.values() if not (it["has_state"] and it["is_running"])],
        "refusal": conflict(found, nodes) or obstacle,
    }


def own_entry(facts: Facts) -> Facts:
    return next(node for node in facts["nodes"] if node["name"] == facts["node"])


def is_voter(facts: Facts) -> bool:
    return own_entry(facts)["voter"]


def conflict(found: Mapping[str, Facts], nodes: Mapping[str, Facts]) -> str:
    names = sorted({facts["cluster"] for facts in found.values() if facts["cluster"]})
    if len(names) > 1:
        return f"the hosts belong to the clusters {', '.join(names)}; give each its own play"

    for host, facts in found.items():
        if facts["cluster"] and not facts["node"] and not facts["has_state"]:
            return f"cluster.yaml has no node with the host name of {host}; compare it with `uname -n` there"

    hosts: dict[str, str] = {}
    for host, facts in nodes.items():
        if hosts.setdefault(facts["node"], host) != host:
            return f"{hosts[facts['node']]} and {host} both have the name of node {facts['node']}"
        if facts["has_state"] and facts["member_of"] != facts["cluster"]:
            other = f"belongs to cluster {facts['member_of']}" if facts["member_of"] else "is damaged"
            return f"the state in /var/lib/crm on {host} {other}; nothing was changed"
    return ""


def obstacle_to_founding(found: Mapping[str, Facts]) -> str:
    """A node that the play cannot see may have the cluster, and a second one would run its groups."""
    for host, facts in found.items():
        if facts["has_state"]:
            return f"only {host} has a cluster, but cluster.yaml has no node with its host name"
    if not all(facts["is_installed"] for facts in found.values()):
        return ""  # Only in check mode.

    listed = {node["name"] for facts in found.values() for node in facts.get("nodes", [])}
    missing = sorted(listed - {facts["node"] for facts in found.values()})
    if not listed:
        return "no node takes part in this run"
    if not missing:
        return ""
    return (
        f"no host of this run is in a cluster, but {', '.join(missing)} may be; "
        "run the play when all nodes are reachable, without --limit or serial"
    )


def obstacle_to_joining(nodes: Mapping[str, Facts]) -> str:
    """Only an operator knows that the machine which had this name before is gone."""
    members = {host: facts for host, facts in nodes.items() if facts["has_state"]}
    newcomers = [facts["node"] for facts in nodes.values() if not facts["has_state"]]
    if not newcomers or any(it["has_quorum"] or not it["is_running"] for it in members.values()):
        return ""
    return (
        f"the cluster has no quorum, so {newcomers[0]} cannot join; if its earlier machine is gone for good, "
        f"run `crm confirm-dead {newcomers[0]}` on {next(iter(members))}, and repeat the play"
    )


def founding_configuration(facts: Facts) -> str:
    """The nodes alone. Groups, fencing and the witness need a cluster for their own set-up."""
    nodes = {it["name"]: {"links": list(it["links"]), "voter": it["voter"]} for it in facts["nodes"]}
    cluster = {"cluster": facts["cluster"], "nodes": nodes, "heartbeat": {"port": facts["port"]}}
    lines = [f"{key}: {json.dumps(value)}\n" for key, value in cluster.items()]
    return "".join(lines) + "fencing: none\n"


def own_address(facts: Facts) -> str:
    return own_entry(facts)["links"][0]


def volume_nodes(volume: Facts, facts: Facts) -> list[str]:
    """Sorted, because an interrupted creation must be repeated on the same node."""
    is_named = isinstance(volume["disk"], Mapping)
    return sorted(volume["disk"] if is_named else [node["name"] for node in facts["nodes"]])


def volume_command(volume: Facts) -> list[str]:
    disk = volume["disk"]
    disks = [f"{node}={path}" for node, path in disk.items()] if isinstance(disk, Mapping) else [disk]
    options = [f"--disk={it}" for it in disks]
    keys = ("size", "mount", "init", "type", "link", "port")
    options += [f"--{key}={volume[key]}" for key in keys if key in volume]
    return ["crm", "drbd", "create", volume["name"], *options, "--safe", "--exit-code"]


def volume_ports(volumes: Sequence[Facts]) -> list[str]:
    return sorted({str(volume.get("port", DRBD_PORTS)) for volume in volumes})


def reboot_order(hosts: Sequence[str], hostvars: Facts) -> list[dict[str, str]]:
    """Each node with the host that gives the command for it. Nodes with few groups come first."""
    answers = {host: hostvars[host]["crm_status"] for host in hosts}
    statuses = {host: json.loads(it["stdout"]) for host, it in answers.items() if it["rc"] == 0}
    if len(statuses) < 2:
        raise AnsibleFilterError("the play needs at least two hosts on which crmd runs")

    def own_groups(host: str) -> int:
        return sum(group["owner"] == statuses[host]["node"] for group in statuses[host]["groups"])

    order = sorted(statuses, key=own_groups)
    return [{"node": statuses[host]["node"], "through": order[it - 1]} for it, host in enumerate(order)]


def package_name(package: str, manager: str) -> str:
    """`crm=VERSION` is the spelling of apt. dnf knows that package only as `crm-VERSION`."""
    return package if manager == "apt" else re.sub(r"^crm=", "crm-", package)


class FilterModule:
    def filters(self) -> dict[str, Callable]:
        functions = [survey, founding_configuration, own_address, reboot_order]
        functions += [volume_nodes, volume_command, volume_ports, package_name]
        return {function.__name__: function for function in functions}
