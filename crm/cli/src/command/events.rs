//! `crm events`: the history of the cluster, what happened on which node and when.

use crate::args::{Events, NodePaths};
use crate::local_time;
use crate::output::{Failure, Output};
use crate::render;
use crate::steps::history::history;
use crm_api::{Client, Exit, StampedEvent};
use std::collections::VecDeque;
use std::time::Duration;

pub(crate) fn run(place: &NodePaths, args: &Events, output: &mut Output) -> Result<Exit, Failure> {
    let mut since = args.since.map(|age| long_ago(place, age)).transpose()?;
    if let Some(last) = args.last {
        since = print_last(place, last, since, args, output)?;
        if !args.follow {
            return Ok(Exit::Done);
        }
    }
    for event in history(place, since, args.follow)? {
        let event = event?;
        if concerns(&event, args) {
            print(&event, args.json, output)?;
        }
    }
    Ok(Exit::Done)
}

/// Prints the last `last` matching events, which requires reading all. Returns the position from which to follow.
fn print_last(
    place: &NodePaths,
    last: usize,
    since: Option<u64>,
    args: &Events,
    output: &mut Output,
) -> Result<Option<u64>, Failure> {
    let (mut kept, mut read_to) = (VecDeque::new(), since);
    for event in history(place, since, false)? {
        let event = event?;
        read_to = read_to.max(Some(event.number));
        if concerns(&event, args) {
            kept.push_back(event);
        }
        if kept.len() > last {
            kept.pop_front();
        }
    }
    for event in &kept {
        print(event, args.json, output)?;
    }
    Ok(read_to)
}

/// Converts an age such as `2h` to a number of the history.
fn long_ago(place: &NodePaths, age: Duration) -> Result<u64, Failure> {
    let clock = Client::connect(place.socket())?.background()?.clock;
    let now = clock.map_or_else(local_time::now, Duration::from_micros);
    Ok(u64::try_from(now.saturating_sub(age).as_micros()).unwrap_or(u64::MAX))
}

fn concerns(stamped: &StampedEvent, args: &Events) -> bool {
    let event = &stamped.event;
    let of_group = |group: &String| event.group.as_ref().is_some_and(|id| id.as_str() == group);
    let of_node = |node: &String| {
        [&stamped.on, &event.node].into_iter().flatten().any(|id| id.as_str() == node)
    };
    args.group.as_ref().is_none_or(of_group) && args.node.as_ref().is_none_or(of_node)
}

fn print(stamped: &StampedEvent, json: bool, output: &mut Output) -> Result<(), Failure> {
    if json {
        let text = serde_json::to_string(stamped)
            .map_err(|error| Failure::failed(format!("cannot print this as JSON: {error}")))?;
        return output.line(text);
    }
    output.line(render::event::line(stamped, output))
}
