//! Maps URL paths to responses.

use crate::http::Response;
use crate::status_cache::{CachedStatus, Source};
use crate::{dashboard, health, metrics};
use crm_api::{Availability, ClusterProblem, DeviceCheck, Interruption, StampedEvent};
use crm_collections::SortedMap;
use crm_core::data::status::Status;
use crm_core::types::id::GroupId;
use serde::Serialize;

const PAGE: &str = include_str!("../assets/page.html");
const STYLE: &str = include_str!("../assets/page.css");
const SCRIPT: &str = include_str!("../assets/page.js");

/// `/status.json`: as `crm status --json`, with the history of the last day.
#[derive(Serialize)]
struct Everything<'a> {
    #[serde(flatten)]
    status: &'a Status,
    problems: Vec<ClusterProblem>,
    devices: &'a [DeviceCheck],
    availability: &'a SortedMap<GroupId, Availability>,
    /// Periods in which no node served a group.
    interruptions: Vec<&'a Interruption>,
    events: Vec<&'a StampedEvent>,
}

pub(crate) fn answer(target: &str, source: &Source) -> Response {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let fixed = |kind, body: &str| Response { status: 200, kind, body: body.to_owned() };
    match path {
        "/" => fixed("text/html; charset=utf-8", PAGE),
        "/page.css" => fixed("text/css; charset=utf-8", STYLE),
        "/page.js" => fixed("text/javascript; charset=utf-8", SCRIPT),
        // A daemon that does not answer is a fact to be measured, not an error of this service.
        "/metrics" => Response {
            status: 200,
            kind: "text/plain; version=0.0.4; charset=utf-8",
            body: metrics::draw(source.now().as_deref().ok(), &source.past().outages),
        },
        "/status.json" | "/dashboard.json" => match source.now() {
            Ok(cached) if path == "/status.json" => status(&cached, source),
            Ok(cached) => json(&dashboard::of(&cached, &source.past())),
            Err(problem) => Response {
                status: 503,
                kind: "application/json",
                body: serde_json::json!({ "error": problem }).to_string(),
            },
        },
        _ => match (path.strip_prefix("/health"), source.now()) {
            (None, _) => Response::text(
                404,
                "there are /, /status.json, /metrics, /health, /health/GROUP and /health/SERVICE/ROLE\n",
            ),
            (Some(_), Err(problem)) => Response::text(503, format!("{problem}\n")),
            (Some(rest), Ok(cached)) => health::answer(rest, query, &cached.snapshot),
        },
    }
}

fn status(cached: &CachedStatus, source: &Source) -> Response {
    let past = source.past();
    let everything = Everything {
        status: &cached.snapshot.status,
        problems: cached.snapshot.problems(),
        devices: &cached.snapshot.devices,
        availability: &cached.snapshot.background.availability,
        interruptions: past.outages.all().collect(),
        events: past.events.iter().collect(),
    };
    json(&everything)
}

fn json(value: &impl Serialize) -> Response {
    match serde_json::to_string(value) {
        Ok(body) => Response { status: 200, kind: "application/json", body },
        Err(error) => Response::text(503, format!("this cannot be written as JSON: {error}\n")),
    }
}
