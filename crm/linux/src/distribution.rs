//! Names the package that has a missing piece on this machine's distribution.

/// Something that a cluster needs, and that crm's own package does not bring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    DrbdModule,
    DrbdTools,
    /// The `fence_…` program of this name.
    FenceAgent(&'a str),
}

impl Piece<'_> {
    /// What the operator must do to get it on this machine.
    pub fn remedy(self) -> String {
        self.remedy_on(Family::of(&os_release()))
    }

    fn remedy_on(self, family: Family) -> String {
        use Family::{Debian, Other, RedHat, Ubuntu};
        use Piece::{DrbdModule, DrbdTools, FenceAgent};

        let remedy = match (self, family) {
            (DrbdModule, Debian) => "boot Debian's standard kernel; a cloud kernel may lack DRBD",
            (DrbdModule, Ubuntu) => "install linux-modules-extra-$(uname -r)",
            (DrbdModule, RedHat) => "install kmod-drbd9x or kmod-drbd84 from ELRepo",
            (DrbdModule, Other) => "install DRBD's module for the running kernel",
            (DrbdTools, RedHat) => "install drbd9x-utils or drbd84-utils from ELRepo",
            (DrbdTools, _) => "install drbd-utils",
            (FenceAgent(_), Ubuntu) => "install fence-agents-base and fence-agents-extra",
            (FenceAgent("fence_pve"), RedHat) => {
                "Red Hat does not package it; build it from ClusterLabs' fence-agents"
            }
            (FenceAgent(agent), RedHat) => {
                return format!(
                    "enable the High Availability repository, and run \
                     `dnf install /usr/sbin/{agent}`"
                );
            }
            (FenceAgent(_), _) => "install fence-agents",
        };
        remedy.to_owned()
    }
}

/// The distribution's name and version, for people.
pub fn pretty_name() -> Option<String> {
    field(&os_release(), "PRETTY_NAME").map(str::to_owned)
}

/// Distributions that share their package names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Family {
    Debian,
    Ubuntu,
    RedHat,
    Other,
}

impl Family {
    /// `ID_LIKE` lists the closest relative first.
    fn of(os_release: &str) -> Family {
        let fields = ["ID", "ID_LIKE"].into_iter().filter_map(|name| field(os_release, name));
        let known = fields.flat_map(str::split_whitespace).find_map(|id| match id {
            "debian" => Some(Family::Debian),
            "ubuntu" => Some(Family::Ubuntu),
            // Oracle Linux names only Fedora as its relative, for which ELRepo builds nothing.
            "rhel" | "centos" | "ol" => Some(Family::RedHat),
            _ => None,
        });
        known.unwrap_or(Family::Other)
    }
}

fn os_release() -> String {
    let files = ["/etc/os-release", "/usr/lib/os-release"];
    files.into_iter().find_map(|file| std::fs::read_to_string(file).ok()).unwrap_or_default()
}

fn field<'a>(os_release: &'a str, name: &str) -> Option<&'a str> {
    let value = os_release.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?;
    Some(value.trim().trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_distribution_gets_the_packages_of_its_closest_relative() {
        let (module, tools) = (Piece::DrbdModule, Piece::DrbdTools);
        let (ipmi, proxmox) = (Piece::FenceAgent("fence_ipmilan"), Piece::FenceAgent("fence_pve"));
        for (os_release, piece, expected) in [
            ("VERSION_ID=\"12\"\nID=debian", module, "Debian's standard kernel"),
            ("ID_LIKE=debian\nID=ubuntu", module, "linux-modules-extra"),
            ("ID=linuxmint\nID_LIKE=\"ubuntu debian\"", proxmox, "fence-agents-extra"),
            ("ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"", module, "kmod-drbd9x"),
            ("ID='rhel'\nID_LIKE='fedora'", tools, "drbd9x-utils"),
            ("ID=rhel", ipmi, "dnf install /usr/sbin/fence_ipmilan"),
            ("ID=rhel", proxmox, "does not package it"),
            ("ID=fedora", tools, "install drbd-utils"),
            ("", ipmi, "install fence-agents"),
        ] {
            let remedy = piece.remedy_on(Family::of(os_release));
            assert!(remedy.contains(expected), "{os_release}: {remedy}");
        }
    }
}
