//! Chooses a symbolic link to a disk that can never lead to another disk.

/// Links that contain a globally unique identifier, or a name that the operator has given.
const UNIQUE: [&str; 5] = [
    "/dev/mapper/",
    "/dev/disk/by-id/nvme-eui.",
    "/dev/disk/by-id/nvme-uuid.",
    "/dev/disk/by-id/nvme-nvme.",
    "/dev/disk/by-id/wwn-",
];

/// `own` are the links that lead to the disk now. Other disks have a claim to `contested`.
pub(super) fn best<'a>(own: &'a [String], contested: &[String]) -> Option<&'a String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:+@".contains(letter);
    let mut usable = own.iter().filter(|link| {
        link.chars().all(is_plain) && !link.contains("pv-uuid") && !contested.contains(link)
    });
    let unique = usable.clone().find(|link| UNIQUE.iter().any(|it| link.starts_with(it)));
    unique.or_else(|| usable.find(|link| !names_a_controller(link, own)))
}

/// udev points `nvme-MODEL_SERIAL` to the namespace of that controller that it has seen last.
/// `nvme-MODEL_SERIAL_2` names one namespace. A serial may end in a number too, so that link is
/// recognised by the shorter one beside it. Otherwise a link by path is the safer choice.
fn names_a_controller(link: &str, own: &[String]) -> bool {
    let disk = |link: &str| link.rsplit_once("-part").map_or(link, |it| it.0).to_owned();
    let is_namespace = disk(link).rsplit_once('_').is_some_and(|(controller, number)| {
        number.parse::<u32>().is_ok() && own.iter().any(|other| disk(other) == controller)
    });
    link.starts_with("/dev/disk/by-id/nvme-") && !is_namespace
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(own: &str, contested: &str) -> Option<String> {
        let links = |names: &str| {
            Vec::from_iter(names.split_whitespace().map(|name| format!("/dev/disk/{name}")))
        };
        best(&links(own), &links(contested)).map(|link| link.replace("/dev/disk/", ""))
    }

    #[test]
    fn a_link_that_other_disks_can_get_is_never_chosen() {
        for (own, contested, expected) in [
            ("by-id/ata-Disk_1 by-path/pci-1", "", Some("by-id/ata-Disk_1")),
            ("by-id/nvme-A_1 by-id/nvme-A_1_2 by-id/nvme-eui.7", "", Some("by-id/nvme-eui.7")),
            ("by-id/nvme-A_1 by-id/nvme-A_1_2", "", Some("by-id/nvme-A_1_2")),
            ("by-id/nvme-A_1-part3 by-id/nvme-A_1_2-part3", "", Some("by-id/nvme-A_1_2-part3")),
            ("by-id/nvme-A_1 by-path/pci-1-nvme-2", "", Some("by-path/pci-1-nvme-2")),
            ("by-id/nvme-A_1", "", None),
            ("by-id/scsi-0Array by-id/wwn-0x6", "", Some("by-id/wwn-0x6")),
            ("by-id/virtio-data by-path/pci-1", "by-id/virtio-data", Some("by-path/pci-1")),
        ] {
            assert_eq!(chosen(own, contested).as_deref(), expected, "{own}");
        }
    }
}
