//! Tracked scripts, processes, files and interfaces. Each becomes a shell command that passes while the machine is healthy.

use super::Reader;
use super::scripts::{DefaultUser, user};
use crate::finding::{Finding, Origin};
use crate::keepalived::blocks::Block;
use crate::keepalived::commands::Command;
use crate::keepalived::model::{Probe, Subject, Tracked};
use crate::shell::quoted;
use std::collections::HashMap;
use std::rc::Rc;

/// The definitions, in the order of the file.
#[derive(Debug, Default)]
pub(super) struct Trackers {
    all: Vec<Tracker>,
    by_name: HashMap<(Subject, String), usize>,
}

#[derive(Debug)]
struct Tracker {
    probe: Rc<Probe>,
    weight: Weight,
    /// The whole block.
    at: Origin,
    /// These notes apply only if something tracks this block.
    notes: Vec<Finding>,
    is_tracked: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Weight {
    value: i32,
    is_reversed: bool,
}

/// The most that `fall` and `rise` of a check can be.
const PROBES_MAX: u32 = 100;
const SECONDS_MAX: u32 = 4294;
/// The kernel cuts the name of a process after so many bytes.
const NAME_BYTES_MAX: usize = 15;
/// A tracked file whose value times its weight is this or less causes a fault.
const FAULT: i32 = -254;

impl Reader<'_> {
    pub(super) fn trackers(&mut self, file: &Block) {
        self.default_user_notes(file);
        let mut default = DefaultUser::default();
        for block in &file.children {
            default.update(block);
            let subject = match block.name.as_str() {
                "vrrp_script" => Subject::Script,
                "vrrp_track_process" => Subject::Process,
                "track_file" | "vrrp_track_file" => Subject::File,
                _ => continue,
            };
            let key = (subject, block.value().to_owned());
            if key.1.is_empty() || self.trackers.by_name.contains_key(&key) {
                let why = "it has no name of its own, so keepalived cannot track it";
                self.notes.push(block.whole().not_needed(why));
                continue;
            }
            let before = self.notes.len();
            let probe = match subject {
                Subject::Script => self.script(block, &default),
                Subject::Process => self.process(block),
                _ => self.file(block),
            };
            let Some(probe) = probe else {
                self.notes.push(block.whole().left("it does not say what to track"));
                continue;
            };
            let usual = Weight { value: i32::from(subject == Subject::File), is_reversed: false };
            let line = self.setting(block, "weight");
            let weight = line.map_or(usual, |line| self.weight(line.take_all(), usual, &line.at));
            let texts: Vec<&str> =
                block.children.iter().map(|line| line.at.words.as_str()).collect();
            let at = block.at.part(&format!("{} {{ {} }}", block.at.words, texts.join(" ")));
            let notes = self.notes.split_off(before);
            self.trackers.by_name.insert(key, self.trackers.all.len());
            self.trackers.all.push(Tracker {
                probe: Rc::new(probe),
                weight,
                at,
                notes,
                is_tracked: false,
            });
        }
    }

    fn script(&mut self, block: &Block, default: &DefaultUser) -> Option<Probe> {
        let line = self.setting(block, "script")?;
        let (text, rest) = self.command(line)?;
        self.ignored(line, &rest);
        let own = self.setting(block, "user").and_then(|line| user(line.take(2)));
        let command = Command { text, user: self.user(own, default, line) };
        let interval = self.number_of(block, "interval", 0..=SECONDS_MAX).unwrap_or(1).max(1);
        let timeout = self.number_of(block, "timeout", 0..=SECONDS_MAX).unwrap_or(interval).max(1);
        let [fall, rise] = ["fall", "rise"].map(|name| {
            let count = self.number_of(block, name, 1..=u32::MAX).unwrap_or(1);
            self.probes(count, &block.at)
        });
        if let Some(line) = self.setting(block, "init_fail") {
            self.notes.push(match rise {
                1 => line.whole().note("a group waits for the first result of its checks"),
                _ => line
                    .whole()
                    .changed("when the daemon starts, one success is enough, whatever `rise` says"),
            });
        }
        Some(Probe {
            interval,
            timeout,
            fall,
            rise,
            command,
            ..probe(Subject::Script, block.value(), "", &block.at)
        })
    }

    fn probes(&mut self, count: u32, at: &Origin) -> u32 {
        if count > PROBES_MAX {
            self.notes.push(
                at.changed(format!("a check counts at most {PROBES_MAX} probes, not {count}")),
            );
        }
        count.min(PROBES_MAX)
    }

    fn process(&mut self, block: &Block) -> Option<Probe> {
        let (program, args) = self.first_setting(block, "process")?.take_all().split_first()?;
        let matching = self.setting(block, "param_match").map(|line| (line.value(), &line.at));
        let is_full =
            self.setting(block, "full_command").inspect(|line| _ = line.take(0)).is_some();
        let whole: Vec<String> =
            std::iter::once(program).chain(args).map(|word| literal(word)).collect();
        let whole = whole.join(" ");
        let by_name = matching.is_none() && args.is_empty() && !is_full;
        let pattern = match matching {
            None if args.is_empty() => format!("^{whole}( |$)"),
            Some(("initial", _)) => format!("^{whole}( |$)"),
            Some(("partial", _)) => format!("^{whole}"),
            _ => format!("^{whole}$"),
        };
        // `pgrep -x` would also find a process that has ended and is still a zombie.
        let list = match by_name {
            true => format!(
                "grep -hsE {} /proc/[0-9]*/stat",
                quoted(&format!(r"^[0-9]+ \({whole}\) [^Z]"))
            ),
            false => format!("pgrep -f {}", quoted(&pattern)),
        };
        if let Some((_, at)) = matching.filter(|(how, _)| !["", "initial", "partial"].contains(how))
        {
            self.notes.push(
                at.guess(
                    "keepalived does not know this value, so the arguments must match exactly",
                ),
            );
        }
        if by_name && (program.contains('/') || program.len() > NAME_BYTES_MAX) {
            self.notes.push(block.at.guess(format!(
                "without `full_command`, keepalived compares this with a process's name, which has no path and at most {NAME_BYTES_MAX} bytes. So it never matched, and neither does the check"
            )));
        }
        let least = self.number_of(block, "quorum", 1..=65_535_u32);
        let most = self.number_of(block, "quorum_max", 0..=65_535_u32);
        let least = least.unwrap_or(most.map_or(1, |most| most.min(1)));
        let mut text = format!("test $({list} | wc -l) -ge {least}");
        text.extend(most.map(|most| format!(" -a $({list} | wc -l) -le {most}")));
        let [both, ending, beginning] = ["delay", "terminate_delay", "fork_delay"].map(|name| {
            let line = self.setting(block, name);
            self.time(line, 0.0..=f64::from(SECONDS_MAX))
        });
        // The probes are a second apart, so n + 1 of them span n seconds.
        let [fall, rise] = [ending.or(both), beginning.or(both)].map(|delay| {
            let seconds = u32::try_from(delay.unwrap_or(0).div_ceil(1000)).unwrap_or(SECONDS_MAX);
            self.probes(seconds + 1, &block.at)
        });
        Some(Probe { fall, rise, ..probe(Subject::Process, block.value(), &text, &block.at) })
    }

    /// The probe passes while the file's number is 0, which is also the value of a missing file and of other text.
    fn file(&mut self, block: &Block) -> Option<Probe> {
        let path =
            self.first_setting(block, "file").map(Block::value).filter(|path| !path.is_empty())?;
        if let Some(line) = self.setting(block, "init_file") {
            self.notes.push(match line.take_all().iter().all(|word| word == "0") {
                true => line.at.not_needed("a missing file counts as 0"),
                false => line.at.left("crm does not write the file: create it at boot, with systemd-tmpfiles for example"),
            });
        }
        let text = format!(
            "! grep -Eqs '^[[:space:]]*[-+]?(0[xX]0*[1-9a-fA-F]|0*[1-9])' {}",
            quoted(path)
        );
        Some(probe(Subject::File, block.value(), &text, &block.at))
    }

    /// `NUMBER [reverse|noreverse]`
    fn weight(&mut self, words: &[String], usual: Weight, at: &Origin) -> Weight {
        let value =
            words.first().and_then(|word| word.parse().ok()).filter(|it| (-254..=254).contains(it));
        let is_reversed = match words.get(1..).unwrap_or_default() {
            [] => Some(usual.is_reversed),
            [word] if word == "reverse" || word == "noreverse" => Some(word == "reverse"),
            _ => None,
        };
        if value.is_none() || is_reversed.is_none() {
            self.notes.push(at.guess("keepalived does not accept all of this weight, so its default is used for the rest"));
        }
        Weight {
            value: value.unwrap_or(usual.value),
            is_reversed: is_reversed.unwrap_or(usual.is_reversed),
        }
    }

    /// Reads the objects that an instance or a sync group tracks by name.
    pub(super) fn tracked(&mut self, block: &Block) -> Vec<Tracked> {
        let mut all = Vec::new();
        for (keyword, subject, what) in [
            ("track_script", Subject::Script, "vrrp_script"),
            ("track_process", Subject::Process, "vrrp_track_process"),
            ("track_file", Subject::File, "track_file"),
            ("track_interface", Subject::Interface, "interface"),
        ] {
            for line in block.listed(&[keyword]) {
                all.extend(self.tracked_one(line, subject, what));
            }
        }
        all
    }

    fn tracked_one(&mut self, line: &Block, subject: Subject, what: &str) -> Option<Tracked> {
        let words = line.take_all();
        let index = self.trackers.by_name.get(&(subject, line.name.clone())).copied();
        let (probe, usual) = match index.and_then(|index| self.trackers.all.get_mut(index)) {
            Some(tracker) => {
                tracker.is_tracked = true;
                self.notes.append(&mut tracker.notes);
                (Rc::clone(&tracker.probe), tracker.weight)
            }
            None if subject == Subject::Interface => {
                (link(&line.name, &line.at).probe, Weight::default())
            }
            None => {
                self.undefined(&line.at, what);
                return None;
            }
        };
        let Weight { value, is_reversed } = match words.split_first() {
            None => usual,
            Some((first, rest)) if first == "weight" => self.weight(rest, usual, &line.at),
            Some(_) => {
                self.notes
                    .push(line.at.left(
                        "only `weight` may follow the name, so keepalived does not track it",
                    ));
                return None;
            }
        };
        let weight = if is_reversed { -value } else { value };
        let at = line.at.clone();
        if subject == Subject::File && value != 0 {
            // The file's number times the weight is added to the priority.
            return Some(Tracked { probe, weight, at });
        }
        Some(Tracked {
            probe: if is_reversed { Rc::new(reversed(&probe)) } else { probe },
            weight,
            at,
        })
    }

    /// Decides what a weighted file means, once the weights that keepalived ignores are gone. False if it cannot be translated.
    pub(super) fn weighted_file(&mut self, tracked: &mut Tracked) -> bool {
        if tracked.probe.subject != Subject::File || tracked.weight == 0 {
            return true;
        }
        if tracked.weight > 0 {
            self.notes.push(tracked.at.left(
                "the number in the file is added to the priority, and crm has no priorities: use `crm migrate` or `crm standby`",
            ));
            return false;
        }
        self.notes.push(
            tracked
                .at
                .guess("the file is taken to hold 0 or 1: the check fails for every number but 0"),
        );
        if tracked.weight <= FAULT {
            tracked.weight = 0;
        }
        true
    }

    pub(super) fn untracked(&mut self) {
        for tracker in self.trackers.all.iter().filter(|tracker| !tracker.is_tracked) {
            self.notes.push(match self.has_gaps {
                true => tracker.at.left("nothing tracks it in the lines that could be read"),
                false => tracker.at.not_needed("no instance tracks it"),
            });
        }
    }
}

/// An interface whose loss is a fault.
pub(super) fn link(name: &str, at: &Origin) -> Tracked {
    let text = format!("ip link show up dev {} | grep -q LOWER_UP", quoted(name));
    Tracked {
        probe: Rc::new(probe(Subject::Interface, name, &text, at)),
        weight: 0,
        at: at.clone(),
    }
}

/// A probe for something of which the kernel notifies keepalived.
fn probe(subject: Subject, name: &str, text: &str, at: &Origin) -> Probe {
    let command = Command::of_root(text.to_owned());
    Probe {
        subject,
        name: name.to_owned(),
        command,
        interval: 1,
        timeout: 5,
        fall: 1,
        rise: 1,
        at: at.clone(),
    }
}

fn reversed(probe: &Probe) -> Probe {
    let text = &probe.command.text;
    let (text, timeout) = match (probe.subject, text.strip_prefix("! ")) {
        // A script that takes too long has failed, which is now the good result.
        (Subject::Script, _) => {
            (format!("! timeout -s KILL {} {text}", probe.timeout), probe.timeout + 1)
        }
        (_, Some(plain)) => (plain.to_owned(), probe.timeout),
        (_, None) => (format!("! {text}"), probe.timeout),
    };
    let command = Command { text, user: probe.command.user.clone() };
    Probe { command, timeout, fall: probe.rise, rise: probe.fall, ..probe.clone() }
}

/// A regular expression that matches exactly this text.
fn literal(text: &str) -> String {
    let mut pattern = String::new();
    for letter in text.chars() {
        if r"\.[]()*+?{}|^$".contains(letter) {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}
