use super::*;
use crm_test_support::TempDir;

struct Machine {
    dir: TempDir,
    writer: HistoryWriter,
}

fn machine(name: &str) -> Machine {
    let dir = TempDir::new();
    let writer = HistoryWriter::open(name.into(), History::new(dir.path()), Masking::default());
    Machine { dir, writer }
}

impl Machine {
    fn again(&mut self) {
        let me = self.writer.me.clone();
        self.writer = HistoryWriter::open(me, History::new(self.dir.path()), Masking::default());
    }

    fn says(&mut self, secs: u64, text: &str) {
        self.logs(secs, Event::plain(text));
    }

    /// While its wall clock shows `secs`.
    fn logs(&mut self, secs: u64, event: Event) {
        let at = Reading { wall: Duration::from_secs(secs), ..Reading::now() };
        self.writer.append_event(at, event).expect("written");
    }

    fn texts(&self) -> Vec<String> {
        let all = read::entries(self.writer.history.directory(), 0);
        all.map(|entry| format!("{} {}", entry.on.expect("a node"), entry.event.text)).collect()
    }
}

/// Exchanges messages until neither side has a reply, and counts them.
fn talk(first: &mut Machine, second: &mut Machine, outgoing: HistoryPayload) -> usize {
    let (mut next, mut count) = (Some(outgoing), 0);
    let mut to_second = true;
    while let Some((_, payload)) = next {
        count += 1;
        assert!(count < 10_000, "they talk for ever");
        let (from, to) = if to_second { (&*first, &mut *second) } else { (&*second, &mut *first) };
        let from = from.writer.me.clone();
        let (answer, result) = to.writer.receive(&from, &payload);
        result.expect("written");
        next = answer;
        to_second = !to_second;
    }
    count
}

#[test]
fn both_nodes_have_one_history_in_the_order_of_time() {
    let (mut alpha, mut beta) = (machine("alpha"), machine("beta"));
    alpha.says(1, "a");
    let outgoing = alpha.writer.next_announcement().expect("news");
    assert_eq!(talk(&mut alpha, &mut beta, outgoing), 1, "news need no question");
    beta.says(2, "b");
    alpha.says(3, "c");
    for _ in 0..2 {
        let outgoing = alpha.writer.next_announcement().unwrap_or_else(|| {
            alpha.writer.announced_at = None;
            alpha.writer.next_announcement().expect("a greeting")
        });
        talk(&mut alpha, &mut beta, outgoing);
        let outgoing = beta.writer.next_announcement().unwrap_or_else(|| {
            beta.writer.announced_at = None;
            beta.writer.next_announcement().expect("a greeting")
        });
        talk(&mut beta, &mut alpha, outgoing);
    }
    assert_eq!(alpha.texts(), ["alpha a", "beta b", "alpha c"]);
    assert_eq!(beta.texts(), alpha.texts());
    alpha.writer.next_announcement();
    assert!(alpha.writer.next_announcement().is_none(), "nothing is new");
}

#[test]
fn an_absent_node_catches_up_from_any_node_across_restarts() {
    let (mut alpha, mut beta, mut gamma) = (machine("alpha"), machine("beta"), machine("gamma"));
    for number in 0..500 {
        alpha.says(10, &format!("{number} {}", "x".repeat(100)));
    }
    let outgoing = alpha.writer.next_announcement().expect("news");
    assert!(talk(&mut alpha, &mut beta, outgoing) > 3, "in pieces");
    assert_eq!(beta.texts().len(), 500);
    // Alpha is gone, beta has restarted, and gamma has never been in contact with alpha.
    beta.again();
    let outgoing = beta.writer.next_announcement().expect("a greeting");
    talk(&mut beta, &mut gamma, outgoing);
    assert_eq!(gamma.texts(), alpha.texts());
}

#[test]
fn a_lost_message_leaves_no_gap() {
    let (mut alpha, mut beta) = (machine("alpha"), machine("beta"));
    alpha.says(1, "a");
    let _lost = alpha.writer.next_announcement();
    alpha.says(2, "b");
    let outgoing = alpha.writer.next_announcement().expect("news");
    talk(&mut alpha, &mut beta, outgoing);
    assert_eq!(beta.texts(), ["alpha a", "alpha b"]);
}

#[test]
fn order_survives_a_clock_step_and_files_are_rotated() {
    let mut alpha = machine("alpha");
    alpha.logs(100, EventData::GroupRunning { group: "web".into(), lasted: Span::ZERO }.into());
    alpha.says(100, "first");
    alpha.says(50, "second");
    assert_eq!(alpha.texts()[1..], ["alpha first", "alpha second"]);
    for _ in 0..3000 {
        alpha.says(100, &"x".repeat(1000));
    }
    let files = std::fs::read_dir(alpha.writer.history.directory()).expect("files").flatten();
    let files = files.filter(|file| file.file_name().to_string_lossy().contains(".log"));
    let sizes: Vec<u64> = files.map(|file| file.metadata().expect("size").len()).collect();
    assert!(sizes.len() == 2 && sizes.iter().all(|size| *size <= super::super::file::BYTES_MAX));
    // The group's start has been discarded, and its availability is still known.
    assert!(alpha.texts().iter().all(|text| text.ends_with('x')));
    alpha.again();
    assert!(alpha.writer.history.annotations().availability.contains_key(&"web".into()));
}

#[test]
fn partial_lines_and_invalid_payloads_are_skipped() {
    let mut alpha = machine("alpha");
    alpha.says(1, "a");
    let file = alpha.writer.history.directory().join("alpha.log");
    let mut text = std::fs::read(&file).expect("read");
    text.extend(b"{\"number\":7");
    std::fs::write(&file, text).expect("write");
    alpha.again();
    alpha.says(2, "b");
    assert_eq!(alpha.texts(), ["alpha a", "alpha b"]);
    for payload in [&b""[..], b"\xfe", b"\xfe{}", b"\xff1"] {
        assert!(alpha.writer.receive(&"beta".into(), payload).0.is_none());
    }
}

#[test]
fn a_node_whose_clock_is_a_day_ahead_does_not_disorder_the_history() {
    let (mut alpha, mut beta) = (machine("alpha"), machine("beta"));
    let now = Reading::now();
    let tomorrow = now.wall + Duration::from_secs(86_400);
    alpha.writer.history.clock().catch_up(micros(tomorrow), now);
    alpha.says(tomorrow.as_secs(), "cause");
    let outgoing = alpha.writer.next_announcement().expect("news");
    talk(&mut alpha, &mut beta, outgoing);
    beta.says(now.wall.as_secs(), "effect");
    assert_eq!(beta.texts(), ["alpha cause", "beta effect"]);
}
