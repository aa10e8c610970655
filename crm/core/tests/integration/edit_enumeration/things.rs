//! The real things that resources stand for, and the ways in which a configuration writes them.

/// A server, a disk or an address. It stays the same thing under any name and definition.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Thing {
    /// The first name, and the one after a renaming.
    pub(super) names: [&'static str; 2],
    /// The first definition, and the one after a change: `AGENT NAME=VALUE;NAME=VALUE`.
    pub(super) definitions: [&'static str; 2],
}

/// Three things. At first, group `g` has two of them and group `h` has the last.
pub(super) type Things = [Thing; 3];

pub(super) const ALL: [&Things; 6] =
    [&SERVERS, &WORKERS, &REWRITTEN_SERVERS, &DIFFERENT_AGENTS, &DISKS, &ADDRESSES];

const fn thing(names: [&'static str; 2], first: &'static str, changed: &'static str) -> Thing {
    Thing { names, definitions: [first, changed] }
}

/// Each has its own directory. A change gives it another port.
pub(super) const SERVERS: Things = [
    thing(
        ["shop", "store"],
        "process command=/usr/bin/app --port 8001;directory=/srv/shop",
        "process command=/usr/bin/app --port 9001;directory=/srv/shop",
    ),
    thing(
        ["wiki", "pages"],
        "process command=/usr/bin/app --port 8002;directory=/srv/wiki",
        "process command=/usr/bin/app --port 9002;directory=/srv/wiki",
    ),
    thing(
        ["blog", "news"],
        "process command=/usr/bin/app --port 8003;directory=/srv/blog",
        "process command=/usr/bin/app --port 9003;directory=/srv/blog",
    ),
];

/// They differ only in their ports. A change gives each the same new directory.
const WORKERS: Things = [
    thing(
        ["mail", "sender"],
        "process command=/usr/bin/worker --port 7001;directory=/srv/v1",
        "process command=/usr/bin/worker --port 7001;directory=/srv/v2",
    ),
    thing(
        ["index", "search"],
        "process command=/usr/bin/worker --port 7002;directory=/srv/v1",
        "process command=/usr/bin/worker --port 7002;directory=/srv/v2",
    ),
    thing(
        ["bills", "invoices"],
        "process command=/usr/bin/worker --port 7003;directory=/srv/v1",
        "process command=/usr/bin/worker --port 7003;directory=/srv/v2",
    ),
];

/// A change leaves nothing by which to recognise the server, for the second not even its agent.
const REWRITTEN_SERVERS: Things = [
    thing(["erp", "books"], "process command=/opt/erp/run", "process command=/usr/bin/ledgerd"),
    thing(["chat", "talk"], "process command=/opt/chat/run", "ocf:ircd config=/etc/ircd.conf"),
    thing(["git", "forge"], "process command=/opt/git/run", "process command=/usr/bin/gitea"),
];

/// The last agent stands for an external one that marks no parameter as unique.
pub(super) const DIFFERENT_AGENTS: Things = [
    thing(
        ["data", "volume"],
        "filesystem device=/dev/sdb1;at=/srv/data;type=ext4",
        "filesystem device=/dev/sdb1;at=/srv/data;type=ext4;options=noatime",
    ),
    thing(
        ["app", "backend"],
        "process command=/usr/bin/app --port 8001;directory=/srv/app",
        "process command=/usr/bin/app --port 9001;directory=/srv/app",
    ),
    thing(
        ["web", "frontend"],
        "ocf:webserver configfile=/etc/web.conf;port=80",
        "ocf:webserver configfile=/etc/web.conf;port=8080",
    ),
];

/// A change gives the first other options, the second another spelling, and the third another
/// agent.
const DISKS: Things = [
    thing(
        ["home", "users"],
        "filesystem device=/dev/sdb1;at=/home;type=ext4",
        "filesystem device=/dev/sdb1;at=/home;type=ext4;options=noatime",
    ),
    thing(
        ["spool", "queue"],
        "filesystem device=/dev/sdc1;at=/var/spool;type=ext4",
        "filesystem device=LABEL=queue;at=/srv/queue;type=ext4",
    ),
    thing(
        ["backup", "archive"],
        "ocf:Filesystem device=/dev/sdd1;directory=/backup;fstype=xfs",
        "filesystem device=/dev/sdd1;at=/backup;type=xfs",
    ),
];

const ADDRESSES: Things = [
    thing(
        ["api", "rest"],
        "process command=/usr/bin/api --listen 10.0.1.7:8001",
        "process command=/usr/bin/api --listen 10.0.1.7:8001 --verbose",
    ),
    thing(["public", "outer"], "vip address=10.0.1.7/24", "vip address=10.0.1.7/25"),
    thing(["admin", "inner"], "vip address=10.0.1.8/24", "vip address=10.0.1.8/25"),
];

/// A resource that fails its checks and its start.
pub(super) const TYPO: (&str, &str) = ("typo", "ocf:Dummy state=/no/such/file");

/// A thing as one group's configuration writes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) group: usize,
    pub(super) thing: usize,
    pub(super) is_renamed: bool,
    pub(super) is_changed: bool,
}

impl Entry {
    pub(super) fn name(self, things: &Things) -> &'static str {
        things[self.thing].names[usize::from(self.is_renamed)]
    }

    pub(super) fn definition(self, things: &Things) -> &'static str {
        things[self.thing].definitions[usize::from(self.is_changed)]
    }

    pub(super) fn agent(self, things: &Things) -> &'static str {
        agent(self.definition(things))
    }

    /// The name in a trace. A `'` marks the changed definition.
    pub(super) fn label(self, things: &Things) -> String {
        format!("{}{}", self.name(things), if self.is_changed { "'" } else { "" })
    }
}

pub(super) fn agent(definition: &str) -> &str {
    definition.split_once(' ').expect("an agent and parameters").0
}

pub(super) fn parameters(definition: &str) -> impl Iterator<Item = (&str, &str)> {
    let (_, all) = definition.split_once(' ').expect("an agent and parameters");
    all.split(';').map(|it| it.split_once('=').expect("NAME=VALUE"))
}

pub(super) fn mount_point(definition: &str) -> Option<&str> {
    let name = match agent(definition) {
        "filesystem" => "at",
        "ocf:Filesystem" => "directory",
        _ => return None,
    };
    parameters(definition).find(|it| it.0 == name).map(|it| it.1)
}
