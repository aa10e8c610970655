use super::*;

fn attributes(pairs: &[(&str, &str)]) -> SortedMap<String, String> {
    pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}

/// External agents write these strings, so a renamed field must fail here.
#[test]
fn every_attribute_of_the_contract_is_written_as_it_was_read() {
    let all = attributes(&[
        ("awaits", ""),
        ("awaits_any", "no"),
        ("cancelled", "2"),
        ("certificate_expires", "1800000000 the certificate /etc/db.crt"),
        ("connecting", "yes"),
        ("copying", "c=10/20"),
        ("data", "rewinding"),
        ("data_position", "7"),
        ("degraded", "the disk is full"),
        ("duplicates", "b c"),
        ("end", "FFFFFFFF/FFFFFFFF"),
        ("fork", "0/0"),
        ("frozen_ms", "8000"),
        ("held", "max_connections"),
        ("lag_bytes", "0"),
        ("lag_seconds", "3"),
        ("logical_slots", "one two"),
        ("lost", "0"),
        ("lowered", "max_connections"),
        ("misnamed", "yes"),
        ("needs_restart", "yes"),
        ("overridden", "work_mem=postgresql.auto.conf"),
        ("pending_restart", "max_connections shared_buffers"),
        ("position", "16/B374D848"),
        ("published", "log 7"),
        ("query", "refused"),
        ("renewed", "never"),
        ("republished", "log 8"),
        ("role", "primary"),
        ("score", "0"),
        ("settings", "checked"),
        ("settings_fault", "a line is invalid"),
        ("standbys", "b=0/10 c=1/0"),
        ("stopped_at", "0/3000000"),
        ("streams", "yes"),
        ("system", "7"),
        ("timeline", "2"),
        ("unfit", "it is paused"),
        ("values_0", "a=1 b=x=y"),
        ("warning", "a slot is at risk"),
        ("wrong_replica", "stop that replica"),
    ]);
    let report = ReplicaReport::from_attributes(&all);
    assert_eq!(report.to_attributes(), all);
    assert_eq!(report.end, Some(LogEnd::Unknown));
    assert!(ReplicaReport::default().to_attributes().is_empty());
}

#[test]
fn a_malformed_value_counts_as_missing_and_an_unknown_word_as_unknown() {
    let report = ReplicaReport::from_attributes(&attributes(&[
        ("role", "master"),
        ("data", "other"),
        ("streams", "true"),
        ("connecting", ""),
        ("score", "-1"),
        ("position", "16"),
        ("standbys", "b= c=0/10 d"),
        ("colour", "red"),
    ]));
    let expected = ReplicaReport {
        role: Some(Role::Unknown),
        data: Some(Data::Unknown),
        streams: Some(false),
        connecting: true,
        standbys: vec![("c".to_owned(), Position(0x10))],
        ..ReplicaReport::default()
    };
    assert_eq!(report, expected);
}

#[test]
fn many_values_are_split_into_attributes_that_the_daemon_does_not_cut() {
    let values = (0..500).map(|number| (format!("setting_{number}"), "on".to_owned())).collect();
    let report = ReplicaReport { values, ..ReplicaReport::default() };
    let attributes = report.to_attributes();
    assert!(attributes.len() > 1 && attributes.values().all(|it| it.len() <= ATTRIBUTE_BYTES));
    assert_eq!(ReplicaReport::from_attributes(&attributes), report);
}

#[test]
fn a_successor_has_to_pass_the_last_byte_of_a_log_that_was_closed() {
    for (end, expected) in [
        (LogEnd::At(Position(0x10)), ("stopped_at", "0/F")),
        (LogEnd::At(Position(0)), ("end", "0/0")),
        (LogEnd::Unknown, ("stopped_at", "FFFFFFFF/FFFFFFFE")),
    ] {
        let mut report = ReplicaReport::default();
        report.set_clean_end(end);
        assert_eq!(report.to_attributes(), attributes(&[expected]));
    }
}

#[test]
fn a_position_reads_back_and_is_compared_as_a_number() {
    for text in ["0/0", "0/3000000", "16/B374D848", "FFFFFFFF/FFFFFFFF"] {
        assert_eq!(Position::parse(text).expect(text).to_string(), text);
    }
    assert!(Position::parse("1/0") > Position::parse("0/FFFFFFFF"));
    assert!(LogEnd::Unknown > LogEnd::from(Position(u64::MAX - 1)));
    for text in ["", "0", "0/", "/0", "0/x", "100000000/0", "-1/0"] {
        assert_eq!(Position::parse(text), None, "{text}");
    }
}
