//! The plain text of `drbdsetup status` and `drbdadm status`, of 8.4 and 9, short or verbose.
//!
//! The short form omits defaults: a peer with a role and without a connection is connected, a volume without a number is number 0.

use crate::fields;
use crate::state::{Connection, DrbdState, Replication, Resource, Role};
use crate::{Unreadable, clip};

/// Where the following words belong.
enum Scope {
    Nowhere,
    Resource(String),
    Volume(String, u32),
    Peer(String, String),
    PeerVolume(String, String, u32),
}

/// Reads the whole text. No resource at all is an empty picture.
///
/// # Errors
/// A line that is none of the tool's, such as an error message.
pub fn read(text: &str) -> Result<DrbdState, Unreadable> {
    let mut drbd_state = DrbdState::new();
    let mut place = Scope::Nowhere;
    for line in text.lines().take(MOST_LINES) {
        // `# No currently configured DRBD found.`
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }
        place = self::line(&mut drbd_state, place, line)
            .ok_or_else(|| Unreadable::new("a line of `drbdsetup status`", line))?;
    }
    drbd_state.values_mut().for_each(complete);
    Ok(drbd_state)
}

fn line(drbd_state: &mut DrbdState, place: Scope, line: &str) -> Option<Scope> {
    let indent = line.len() - line.trim_start_matches(' ').len();
    let mut words: Vec<&str> = line.split_whitespace().collect();
    let name = words.first().copied().filter(|word| !word.contains(':'));
    if name.is_some() {
        words.remove(0);
    }
    let pairs: Option<Vec<(&str, &str)>> = words.into_iter().map(fields::split).collect();
    let pairs = pairs?;
    let first = pairs.first().map_or("", |(key, _)| *key);
    let number = || match pairs.iter().find(|(key, _)| *key == "volume") {
        Some((_, number)) => fields::number(number),
        None => Some(0),
    };
    let place = match (indent, name, place) {
        (0, Some(name), _) if !pairs.is_empty() => {
            let fresh = Resource { name: clip(name), ..Resource::default() };
            if drbd_state.insert(name.to_owned(), fresh).is_some() {
                return None;
            }
            Scope::Resource(name.to_owned())
        }
        (2, Some(peer), place) if !pairs.is_empty() => {
            let resource = place.resource()?;
            let peers = &mut drbd_state.get_mut(&resource)?.peers;
            peers.insert(peer.to_owned(), Default::default()).is_none().then_some(())?;
            Scope::Peer(resource, peer.to_owned())
        }
        (2, None, place) if matches!(first, "volume" | "disk") => {
            let (resource, volume) = (place.resource()?, number()?);
            let volumes = &mut drbd_state.get_mut(&resource)?.volumes;
            volumes.insert(volume, Default::default()).is_none().then_some(())?;
            Scope::Volume(resource, volume)
        }
        (4, None, Scope::Peer(resource, peer) | Scope::PeerVolume(resource, peer, _))
            if matches!(first, "volume" | "replication" | "peer-disk") =>
        {
            let volume = number()?;
            let volumes = &mut drbd_state.get_mut(&resource)?.peers.get_mut(&peer)?.volumes;
            volumes.insert(volume, Default::default()).is_none().then_some(())?;
            Scope::PeerVolume(resource, peer, volume)
        }
        // A continuation of the previous line.
        (4.., None, place) => place,
        _ => return None,
    };
    for (key, value) in pairs {
        set(drbd_state, &place, key, value)?;
    }
    Some(place)
}

fn set(drbd_state: &mut DrbdState, place: &Scope, key: &str, value: &str) -> Option<()> {
    let resource = drbd_state.get_mut(&place.resource()?)?;
    match place {
        Scope::Nowhere => return None,
        Scope::Resource(_) => fields::resource(resource, key, value),
        Scope::Volume(_, volume) => {
            fields::volume(resource.volumes.get_mut(volume)?, key, value);
        }
        Scope::Peer(_, peer) => fields::peer(resource.peers.get_mut(peer)?, key, value),
        Scope::PeerVolume(_, peer, volume) => {
            let volume = resource.peers.get_mut(peer)?.volumes.get_mut(volume)?;
            fields::peer_volume(volume, key, value);
        }
    }
    Some(())
}

/// Fills in the defaults that the short form omits.
fn complete(resource: &mut Resource) {
    for peer in resource.peers.values_mut() {
        if peer.connection == Connection::default() && !peer.role.is_unknown() {
            peer.connection = Connection::Connected;
        } else if peer.role == Role::default() && !peer.connection.is_unknown() {
            peer.role = Role::Unseen;
        }
        let connected = peer.connection == Connection::Connected;
        for volume in peer.volumes.values_mut() {
            if volume.replication == Replication::default()
                && connected
                && !volume.disk.is_unknown()
            {
                volume.replication = Replication::Established;
            }
        }
    }
}

impl Scope {
    fn resource(&self) -> Option<String> {
        match self {
            Scope::Nowhere => None,
            Scope::Resource(resource)
            | Scope::Volume(resource, _)
            | Scope::Peer(resource, _)
            | Scope::PeerVolume(resource, _, _) => Some(resource.clone()),
        }
    }
}

const MOST_LINES: usize = 100_000;
