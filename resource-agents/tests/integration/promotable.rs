//! `promotable` with a stand-in for LINBIT's OCF agent.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use crate::common::{Resource, isolated, tool};

#[test]
fn r33_the_status_tells_whether_the_drbd_resource_can_lose_writes() {
    isolated(|directory| {
        let at = directory.display();
        tool(&format!("mkdir -p {at}/etc {at}/lib/ocf/resource.d/linbit"));
        let agent = directory.join("lib/ocf/resource.d/linbit/drbd");
        fs::write(&agent, "#!/bin/sh\nexit 8\n").unwrap();
        fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).unwrap();
        symlink("/bin/true", directory.join("crm-fence-peer")).unwrap();
        tool(&format!("mount -t overlay -o lowerdir={at}/lib:/usr/lib none /usr/lib"));

        let safe = format!(
            "disk {{ fencing resource-and-stonith; }}
             handlers {{ fence-peer \"{at}/crm-fence-peer\"; }}
             options {{ on-no-data-accessible suspend-io; }}"
        );
        for (settings, answer) in [("", "yes"), (safe.as_str(), "no")] {
            let text = format!(
                "resource r0 {{ device minor 0; disk /dev/sd0; meta-disk internal; {settings}
                 on alpha {{ address 127.0.0.1:7788; }} on beta {{ address 127.0.0.2:7788; }} }}"
            );
            fs::write(directory.join("etc/drbd.conf"), text).unwrap();
            tool(&format!("mount -t overlay -o lowerdir={at}/etc:/etc none /etc"));
            let parameters =
                [("agent", "ocf:linbit:drbd"), ("copies", "each-node"), ("drbd_resource", "r0")];
            let status = Resource::new("promotable", directory, &parameters).run("status").ok();
            tool("umount -l /etc");
            assert!(status.has_line(&format!("attribute writes_alone {answer}")), "{status:?}");
        }
    });
}
