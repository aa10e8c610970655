//! Parses the lines that an agent writes to descriptor 3, with limits on their size and number.

use crate::watches::Watch;
use crm_collections::SortedMap;

/// Longest line, in bytes; the rest of a longer one is dropped.
const LINE_BYTES_MAX: usize = 2048;
/// The most lines per call, besides those of progress; later ones are counted and dropped.
const LINES_MAX: usize = 512;
const ATTRIBUTES_MAX: usize = 64;
const WATCHES_MAX: usize = 64;

/// What the agent has reported so far.
#[derive(Default)]
pub(crate) struct Fd3Reader {
    pub(crate) reason: Option<String>,
    pub(crate) attributes: SortedMap<String, String>,
    pub(crate) watches: Vec<Watch>,
    /// Lines that were dropped: too many, or not understood.
    pub(crate) dropped: u64,
    /// The newest `progress` line, until the reporter takes it.
    pub(crate) progress: super::progress_events::Progress,
    /// Whether the call may extend its timeout with `advance`, and whether it has just done so.
    pub(crate) may_advance: bool,
    pub(crate) has_advanced: bool,
    /// If set, receives each attribute as it arrives, for an event stream.
    pub(crate) on_attribute: Option<Box<dyn Fn((String, String))>>,
    line: Vec<u8>,
    lines: usize,
}

impl std::fmt::Debug for Fd3Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Speech").field("reason", &self.reason).finish_non_exhaustive()
    }
}

impl Fd3Reader {
    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        for byte in bytes {
            if *byte == b'\n' {
                self.end_of_line();
            } else if self.line.len() < LINE_BYTES_MAX {
                self.line.push(*byte);
            }
        }
    }

    /// Handles a last line that lacks its newline.
    pub(crate) fn finish(&mut self) {
        if !self.line.is_empty() {
            self.end_of_line();
        }
    }

    fn end_of_line(&mut self) {
        let line = std::mem::take(&mut self.line);
        let text = printable(&String::from_utf8_lossy(&line));
        if let Some(on_attribute) = &self.on_attribute {
            let attribute = text.trim().strip_prefix("attribute ");
            if let Some((name, value)) = attribute.and_then(|text| text.trim().split_once(' ')) {
                on_attribute((name.to_owned(), value.trim().to_owned()));
            }
            return;
        }
        if let Some((word @ ("progress" | "advance"), rest)) = text.trim().split_once(' ') {
            self.has_advanced |= self.may_advance && word == "advance";
            return self.progress.set(Some(rest.trim().to_owned()));
        }
        self.lines += 1;
        if self.lines > LINES_MAX || !self.parse(text.trim()) {
            self.dropped += 1;
        }
    }

    fn parse(&mut self, line: &str) -> bool {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let rest = rest.trim();
        match word {
            "reason" => self.reason = Some(rest.to_owned()),
            "attribute" => {
                let (name, value) = rest.split_once(' ').unwrap_or((rest, ""));
                let room =
                    self.attributes.len() < ATTRIBUTES_MAX || self.attributes.contains_key(name);
                if name.is_empty() || name.len() > 63 || !room {
                    return false;
                }
                self.attributes.insert(name.to_owned(), value.trim().to_owned());
            }
            "watch" => match Watch::parse(rest) {
                Some(watch) if self.watches.contains(&watch) => {}
                Some(watch) if self.watches.len() < WATCHES_MAX => self.watches.push(watch),
                _ => return false,
            },
            _ => return false,
        }
        true
    }
}

/// Removes everything that could confuse a terminal or a log.
pub(crate) fn printable(text: &str) -> String {
    crm_text::printable(text).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_may_come_in_pieces_and_the_last_without_newline() {
        let mut fd3 = Fd3Reader::default();
        fd3.feed(b"reason not mou");
        fd3.feed(b"nted\nattribute lag 12\nwatch process 17\nwatch mount /a b");
        fd3.finish();
        assert_eq!(fd3.reason.as_deref(), Some("not mounted"));
        assert_eq!(fd3.attributes["lag"], "12");
        assert_eq!(fd3.watches, [Watch::Process(17), Watch::Mount("/a b".into())]);
        assert_eq!(fd3.dropped, 0);
    }

    #[test]
    fn a_flood_keeps_its_limits() {
        let mut fd3 = Fd3Reader::default();
        for number in 0..100_000 {
            fd3.feed(format!("attribute a{number} {number}\nwatch process {number}\n").as_bytes());
        }
        fd3.feed(&vec![b'x'; 1_000_000]);
        assert!(fd3.attributes.len() <= ATTRIBUTES_MAX);
        assert!(fd3.watches.len() <= WATCHES_MAX);
        assert!(fd3.line.len() <= LINE_BYTES_MAX);
        assert!(fd3.dropped > 190_000);
    }

    #[test]
    fn nonsense_and_control_characters_do_no_harm() {
        let mut fd3 = Fd3Reader::default();
        fd3.feed(b"\xff\xfe\n\nwatch\nwatch process x\nattribute\nreason \x1b[31mred\x07\n");
        assert_eq!(fd3.reason.as_deref(), Some("[31mred"));
        assert!(fd3.watches.is_empty());
        assert_eq!(fd3.dropped, 5);
    }
}
