//! The layout of `crm top`, and what the keys do to it.

use super::sources::EVENTS_MAX;
use super::styled_text::{line, shifted, wrap};
use crate::addresses::Addresses;
use crate::output::{Output, Tone, counted};
use crate::{local_time, render};
use crm_api::{ClusterProblem, Gravity, Snapshot, StampedEvent};
use ratatui_core::layout::{Constraint, Layout, Rect};
use ratatui_core::style::Stylize;
use ratatui_core::terminal::Frame;
use ratatui_core::text::{Line, Span};
use std::collections::VecDeque;
use termion::event::Key;

const HELP: &str = " q quit   Tab next pane   ↑ ↓ ← → PgUp PgDn Home End scroll";
/// The width of `DOWN ` and the space after it.
const MARK_COLUMNS: usize = 6;
/// Rows that the events keep, with their title, however many groups there are.
const EVENT_ROWS_MIN: u16 = 5;
const COLUMNS_PER_STEP: usize = 16;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pane {
    Problems,
    #[default]
    Cluster,
    Events,
}

#[derive(Clone, Copy, Debug, Default)]
struct Scroll {
    row: usize,
    column: usize,
    /// The rows that were visible last.
    page: usize,
}

#[derive(Debug, Default)]
pub(super) struct Screen {
    snapshot: Option<Snapshot>,
    pub(super) addresses: Addresses,
    /// Why the last request failed. The snapshot is outdated then.
    error: Option<String>,
    /// Newest first.
    events: VecDeque<Line<'static>>,
    focus: Pane,
    scrolls: [Scroll; 3],
}

impl Screen {
    pub(super) fn show_status(&mut self, status: Result<Snapshot, String>) {
        match status {
            Ok(snapshot) => (self.snapshot, self.error) = (Some(snapshot), None),
            Err(error) => self.error = Some(error),
        }
    }

    pub(super) fn show_history(&mut self, all: &VecDeque<StampedEvent>, output: &Output) {
        self.events =
            all.iter().rev().map(|event| line(&render::event::line(event, output))).collect();
    }

    pub(super) fn add_event(&mut self, event: &StampedEvent, output: &Output) {
        self.events.push_front(line(&render::event::line(event, output)));
        self.events.truncate(EVENTS_MAX);
        // A reader who has scrolled keeps the same events in view.
        let scroll = &mut self.scrolls[Pane::Events as usize];
        scroll.row = scroll.row.saturating_add(usize::from(scroll.row > 0));
    }

    pub(super) fn press(&mut self, key: Key) {
        let Scroll { row, column, page } = &mut self.scrolls[self.focus as usize];
        match key {
            Key::Up | Key::Char('k') => *row = row.saturating_sub(1),
            Key::Down | Key::Char('j') => *row = row.saturating_add(1),
            Key::PageUp => *row = row.saturating_sub(*page),
            Key::PageDown | Key::Char(' ') => *row = row.saturating_add(*page),
            Key::Home | Key::Char('g') => (*row, *column) = (0, 0),
            Key::End | Key::Char('G') => *row = usize::MAX,
            Key::Left | Key::Char('h') => *column = column.saturating_sub(COLUMNS_PER_STEP),
            Key::Right | Key::Char('l') => *column = column.saturating_add(COLUMNS_PER_STEP),
            Key::Char('\t') => {
                self.focus = match self.focus {
                    Pane::Problems => Pane::Cluster,
                    Pane::Cluster => Pane::Events,
                    Pane::Events => Pane::Problems,
                };
            }
            _ => {}
        }
    }

    pub(super) fn draw(&mut self, frame: &mut Frame<'_>, output: &Output) {
        let area = frame.area();
        let found = self.snapshot.as_ref().map(Snapshot::problems).unwrap_or_default();
        let problems = self.problem_rows(&found, area.width.into(), output);
        let mut cluster = self.cluster_rows(output);
        if self.error.is_some() {
            cluster = cluster.iter().map(|row| Line::raw(row.to_string()).dim()).collect();
        }
        // Problems get up to half of the screen, and the events what the cluster does not need.
        let with_title = |rows: &[Line<'_>]| u16::try_from(rows.len() + 1).unwrap_or(u16::MAX);
        let free = area.height.saturating_sub(2);
        let for_problems =
            if problems.is_empty() { 0 } else { with_title(&problems).min(free.div_ceil(2)) };
        let free = free - for_problems;
        let for_cluster = with_title(&cluster).min(free - EVENT_ROWS_MIN.min(free / 3));
        let heights = [1, for_problems, for_cluster, free - for_cluster, 1];
        let [top, first, second, third, bottom] =
            Layout::vertical(heights.map(Constraint::Length)).areas(area);

        self.draw_verdict(frame, top, &found, output);
        let title = match (&self.error, &self.snapshot) {
            (Some(_), Some(old)) => format!("Cluster, as it was at {}", local_time::local(old.now)),
            _ => "Cluster".to_owned(),
        };
        if problems.is_empty() && self.focus == Pane::Problems {
            self.focus = Pane::Cluster;
        }
        self.draw_pane(frame, first, Pane::Problems, "Problems", problems);
        self.draw_pane(frame, second, Pane::Cluster, &title, cluster);
        let events = self.events.iter().cloned().collect();
        self.draw_pane(frame, third, Pane::Events, "Events, newest first", events);
        frame.render_widget(Line::raw(HELP).dim(), bottom);
    }

    fn draw_verdict(
        &self,
        frame: &mut Frame<'_>,
        area: Rect,
        problems: &[ClusterProblem],
        output: &Output,
    ) {
        let count = problems.iter().filter(|problem| problem.gravity != Gravity::Note).count();
        let count = counted(count, "problem");
        let (tone, verdict) = match problems.first().map(|problem| problem.gravity) {
            _ if self.error.is_some() => (Tone::Bad, "UNKNOWN: no daemon answers".to_owned()),
            _ if self.snapshot.is_none() => (Tone::Faint, "asking the daemon".to_owned()),
            Some(Gravity::Down) => (Tone::Bad, format!("DOWN: {count}")),
            Some(Gravity::Risk) => (Tone::Warn, format!("AT RISK: {count}")),
            _ => (Tone::Good, "OK: no problems".to_owned()),
        };
        let name = self.snapshot.as_ref().map_or("crm", |snapshot| &snapshot.status.cluster);
        let clock = local_time::local(local_time::now());
        let text = format!(" {name}  {verdict}");
        let room = usize::from(area.width).saturating_sub(clock.len() + 2);
        let bar = output.tone(tone, &format!("{text:<room$} {clock} "));
        frame.render_widget(line(&bar).reversed().bold(), area);
    }

    fn problem_rows(
        &self,
        problems: &[ClusterProblem],
        width: usize,
        output: &Output,
    ) -> Vec<Line<'static>> {
        let texts = match &self.error {
            Some(error) => vec![format!("{error}. Trying again every second")],
            None => problems.iter().map(|it| render::problems::marked_line(it, output)).collect(),
        };
        texts.iter().flat_map(|text| wrap(&line(text), width, MARK_COLUMNS)).collect()
    }

    fn cluster_rows(&self, output: &Output) -> Vec<Line<'static>> {
        let Some(snapshot) = &self.snapshot else { return Vec::new() };
        let mut text = render::status::draw_cluster(snapshot, &self.addresses, true, false, output);
        if !snapshot.devices.is_empty() {
            text.push('\n');
            text.push_str(&render::devices::draw(&snapshot.devices, &snapshot.status, output));
        }
        text.lines().map(line).collect()
    }

    fn draw_pane(
        &mut self,
        frame: &mut Frame<'_>,
        area: Rect,
        pane: Pane,
        title: &str,
        rows: Vec<Line<'static>>,
    ) {
        let (scroll, all) = (&mut self.scrolls[pane as usize], rows.len());
        scroll.page = area.height.saturating_sub(1).into();
        scroll.row = scroll.row.min(all.saturating_sub(scroll.page));
        let visible: Vec<_> = rows.into_iter().skip(scroll.row).take(scroll.page).collect();
        let widest = visible.iter().map(Line::width).max().unwrap_or_default();
        scroll.column = scroll.column.min(widest.saturating_sub(area.width.into()));

        let title = Span::raw(format!(" {title} ")).bold();
        let title = if pane == self.focus { title.reversed() } else { title };
        let (first, last) = (scroll.row + 1, scroll.row + visible.len());
        let place =
            if visible.len() < all { format!(" {first}-{last} of {all} ") } else { String::new() };
        let rule = "─".repeat(usize::from(area.width).saturating_sub(title.width() + place.len()));
        let heading = Line::from(vec![title, rule.dim(), place.into()]);
        let visible = visible.into_iter().map(|row| shifted(row, scroll.column));
        for (row, area) in [heading].into_iter().chain(visible).zip(area.rows()) {
            frame.render_widget(row, area);
        }
    }
}
