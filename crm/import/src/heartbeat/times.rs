//! The times and the port of `ha.cf`.

use super::model::Configuration;
use crate::draft::{Draft, Setting};
use crate::finding::{Finding, Origin};
use crate::time;
use crm_config::parse_duration;
use crm_core::types::time::Span;

/// How often Heartbeat sends, and after how much silence it gives a peer up.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) keepalive: Span,
    pub(super) deadtime: Span,
}

/// A time as it is written for `cluster.yaml`.
pub(super) struct Time {
    text: String,
    pub(super) span: Span,
    pub(super) at: Origin,
}

pub(super) fn read(
    file: &Configuration,
    name: &'static [&str],
    notes: &mut Vec<Finding>,
) -> Option<Time> {
    let directive = file.last(name, notes)?;
    let mut text = directive.first().to_owned();
    // Heartbeat would refuse `500 ms`, but it can mean only one thing.
    if let Some(unit) = directive.args.get(1).filter(|word| matches!(word.peek(), "ms" | "s")) {
        text.push_str(unit.take());
    }
    let at = directive.name.at().clone();
    match time::ours(&text).and_then(|text| Ok((parse_duration(&text)?, text))) {
        Ok((span, text)) => Some(Time { text, span, at }),
        Err(why) => {
            notes.push(at.left(format!("this is not a time: {why}")));
            None
        }
    }
}

/// The time that Heartbeat derives from a `deadtime` of up to 10 s. Above that it uses `deadtime`
/// itself, of which `crm check` would warn.
fn default_initdead(deadtime: Span) -> Span {
    (deadtime * 2).max(Span::secs(12))
}

/// Carries over Heartbeat's times exactly, as far as they are consistent. Its defaults are written out, because ours are much shorter.
pub(super) fn translate(file: &Configuration, draft: &mut Draft) -> Pace {
    let notes = &mut draft.heartbeat_notes;
    let mut or_default = |name: &'static [&str], seconds: u64| {
        read(file, name, notes).or_else(|| {
            let at = file.directives.first()?.name.at().part(&format!("no {}", name.join("")));
            notes.push(at.note(format!("Heartbeat's default is {seconds} s")));
            Some(Time { text: format!("{seconds}s"), span: Span::secs(seconds), at })
        })
    };
    let (keepalive, deadtime) = (or_default(&["keepalive"], 1), or_default(&["deadtime"], 30));
    let span = |time: &Option<Time>| time.as_ref().map_or(Span::ZERO, |time| time.span);
    let pace = Pace { keepalive: span(&keepalive), deadtime: span(&deadtime) };
    let mut warntime = read(file, &["warntime"], notes);
    if let Some(time) = warntime.take_if(|it| it.span <= pace.keepalive || it.span >= pace.deadtime)
    {
        notes.push(time.at.not_needed(
            "it only decides when a warning is logged, and must lie between keepalive and deadtime: the middle is used",
        ));
    }
    let mut initdead = read(file, &["initdead"], notes);
    if let Some(time) = initdead.take_if(|it| it.span < pace.deadtime) {
        notes.push(time.at.left("it is shorter than deadtime, so a default is used instead"));
    }
    let initdead = initdead.or_else(|| {
        let (span, at) = (default_initdead(pace.deadtime), deadtime.as_ref()?.at.clone());
        Some(Time { text: span.to_string(), span, at })
    });
    let times = [
        ("keepalive", keepalive),
        ("warntime", warntime),
        ("deadtime", deadtime),
        ("initdead", initdead),
    ];
    for (key, time) in times {
        draft.heartbeat.extend(time.map(|time| Setting::new(key, time.text, &time.at)));
    }
    if let Some(directive) = file.last(&["udpport"], &mut draft.heartbeat_notes) {
        draft.heartbeat.push(Setting::new("port", directive.first(), directive.name.at()));
    }
    pace
}
