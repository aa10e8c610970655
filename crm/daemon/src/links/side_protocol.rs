//! The protocols between nodes that bypass the core.

/// A payload's first bytes name its protocol. No packet of the core starts with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SideProtocol {
    Connections,
    NodeRequest,
    SizeProbe,
    History,
}

impl SideProtocol {
    pub(crate) fn prefix(self) -> &'static [u8] {
        match self {
            Self::Connections => &[0xfc],
            Self::NodeRequest => &[0xfd],
            // A history message is JSON, so it never has this second byte.
            Self::SizeProbe => &[0xfe, b'P'],
            Self::History => &[0xfe],
        }
    }

    /// `None` for a packet of the core.
    pub(crate) fn of(payload: &[u8]) -> Option<SideProtocol> {
        let longest_first = [Self::SizeProbe, Self::Connections, Self::NodeRequest, Self::History];
        longest_first.into_iter().find(|protocol| payload.starts_with(protocol.prefix()))
    }

    /// What follows this protocol's prefix.
    pub(crate) fn body(self, payload: &[u8]) -> Option<&[u8]> {
        payload.strip_prefix(self.prefix())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefixes_are_those_of_earlier_releases() {
        assert_eq!(SideProtocol::of(b"\xfc\x04"), Some(SideProtocol::Connections));
        assert_eq!(SideProtocol::of(b"\xfd{"), Some(SideProtocol::NodeRequest));
        assert_eq!(SideProtocol::of(b"\xfeP"), Some(SideProtocol::SizeProbe));
        assert_eq!(SideProtocol::of(b"\xfe{"), Some(SideProtocol::History));
        assert_eq!(SideProtocol::of(b"\xff"), None);
        assert_eq!(SideProtocol::of(b""), None);
    }
}
