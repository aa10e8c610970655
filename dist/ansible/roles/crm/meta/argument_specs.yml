---
argument_specs:
  main:
    short_description: Takes plain machines to a running crm cluster, and keeps it in line with cluster.yaml
    options:
      crm_configuration:
        description: The text of cluster.yaml.
        type: raw
        required: true
      crm_authkeys:
        description: The text of a key file from `crm keygen`. Keep it in a vault.
        type: raw
        required: true
      crm_repository:
        description: The URL of the folder that `dist/build-repositories` has made. Without it, crm must be installed.
        type: str
      crm_repository_key:
        description: The text of that folder's crm.asc.
        type: str
      crm_package:
        description: What to install on a machine without crm, such as crm=0.7.0, with apt or dnf.
        type: str
        default: crm
      crm_firewall:
        description: Whether to open the ports of the cluster and of DRBD in firewalld and ufw.
        type: bool
        default: true
      crm_softdog:
        description: Whether to load the kernel's software watchdog on the nodes.
        type: bool
        default: false
      crm_witness:
        description: Set it for the host that runs the witness.
        type: bool
        default: false
      crm_volumes:
        description: The DRBD volumes, with the arguments of `crm drbd create`.
        type: list
        elements: dict
        options:
          name: {description: The name of the DRBD resource., type: str, required: true}
          disk: {description: One path or a path for each of the two nodes., type: raw, required: true}
          size: {description: The size of a volume in a file., type: str}
          mount: {description: Where the group mounts it., type: str}
          init: {description: A shell command that puts the first data there., type: str}
          type: {description: The filesystem., type: str, choices: [ext4, xfs, none]}
          link: {description: The number of the link for the replication., type: int}
          port: {description: The TCP port., type: int}
      crm_first_primaries:
        description: For each managed service, the node that has its data at first.
        type: dict
      crm_allow_interruption:
        description: Whether a change may stop, restart or move a running group.
        type: bool
        default: false
      crm_apply_options:
        description: Further options of `crm apply`, such as --revert-on-failure.
        type: list
        elements: str
      crm_timeout:
        description: The seconds to wait for nodes and groups.
        type: int
        default: 300
