//! What a resource needs for itself alone: a disk, a mount point, an address. No two groups may
//! claim the same thing, however their definitions differ otherwise.

use super::{AgentClass, Resource};
use crm_metadata::{Claim, ClaimKind, committed};

/// External agents that provide a block device. Their meta-data do not say so.
const STORAGE_LAYERS: &[&str] = &[
    "LVM",
    "LVM-activate",
    "ManageRAID",
    "Raid1",
    "ZFS",
    "crypt",
    "drbddisk",
    "iscsi",
    "mdraid",
    "vdo-vol",
];

impl Resource {
    /// Everything that the resource claims.
    #[must_use]
    pub fn claims(&self) -> Vec<Claim> {
        let mut claims: Vec<Claim> = self.instance_claim().into_iter().collect();
        claims.extend(self.described_claims.iter().cloned());
        let agent = self.agent.to_string();
        if self.described_claims.is_empty()
            && let Some(assumed) = committed::assumed(&agent)
        {
            let mut values = self.params.clone();
            values.extend((1..).map(|number: u32| number.to_string()).zip(self.args.clone()));
            claims.extend(assumed.claims(&agent, &values));
        }
        claims
    }

    /// The values of its claims of one kind.
    pub fn claimed(&self, kind: ClaimKind) -> impl Iterator<Item = String> + use<> {
        self.claims().into_iter().filter(move |it| it.kind == Some(kind)).map(|it| it.value)
    }

    #[must_use]
    pub fn claims_a(&self, kind: ClaimKind) -> bool {
        self.claimed(kind).next().is_some()
    }

    /// Whether it is a mount or a layer below one. Without it, later resources would write their
    /// data to the wrong place.
    #[must_use]
    pub fn is_storage(&self) -> bool {
        self.has_copies()
            || self.claims_a(ClaimKind::MountPoint)
            || self.agent.name.ends_with(".mount")
            || STORAGE_LAYERS.contains(&self.agent.name.as_str())
    }

    /// The device and the mount point, if it mounts a disk that only one node may use.
    #[must_use]
    pub fn disk_mount(&self) -> Option<(String, String)> {
        let claims = self.claims();
        let value = |kind| Some(claims.iter().find(|it| it.kind == Some(kind))?.value.clone());
        value(ClaimKind::Device).zip(value(ClaimKind::MountPoint)).filter(|_| !self.stateless)
    }

    /// A unit exists once. So does a script or an OCF agent with the same arguments and parameters.
    fn instance_claim(&self) -> Option<Claim> {
        let is_part = |name: &str| match self.agent.class {
            AgentClass::Ocf { .. } => true,
            // `check` only says how to ask for the status.
            AgentClass::Lsb | AgentClass::Heartbeat => name != "check",
            AgentClass::Own | AgentClass::Systemd => false,
        };
        (self.agent.class != AgentClass::Own).then(|| {
            let params = self.params.iter().filter(|(name, _)| is_part(name));
            let mut words = vec![self.agent.to_string()];
            words.extend(self.args.iter().cloned());
            words.extend(params.map(|(name, value)| format!("{name}={value}")));
            Claim { kind: None, value: words.join(" "), parameter: None }
        })
    }

    /// Whether two definitions would act on the same thing: they are equal but for their names, or
    /// have a claim in common.
    #[must_use]
    pub fn clashes_with(&self, other: &Resource) -> bool {
        self.acts_alike(other) || {
            let theirs = other.claims();
            self.claims().iter().any(|own| theirs.iter().any(|other| other.key() == own.key()))
        }
    }
}
