//! A node with several devices (R25).

use super::fixture::{CUT, Rack, no_answer};
use crate::FenceResult::{AlreadyOff, Off, On};
use crate::Order::{Confirm, ReadPower};
use crate::fencing::{LAG, Why};
use crate::types::time::Span;

#[test]
fn r25_every_device_of_a_level_must_report_off() {
    for (answer, proves) in [(Off, true), (AlreadyOff, true), (On, false), (no_answer(), false)] {
        let mut rack = Rack::ordered("left right");
        rack.answer("left", Off);
        assert!(!rack.proved);
        rack.answer("right", answer.clone());
        assert_eq!(rack.proved, proves, "{answer:?}");
    }
}

#[test]
fn a_failed_level_is_cancelled_and_the_next_one_gets_the_order() {
    let mut rack = Rack::ordered("left right | bmc");
    assert_eq!(rack.asked(), [("left", CUT), ("right", CUT)]);
    rack.answer("left", no_answer());
    assert_eq!(rack.asked(), [("bmc", CUT)]);
    rack.answer("bmc", no_answer());
    assert!(rack.has_failed());
}

#[test]
fn r6_a_failed_confirmation_leads_to_no_power_off_and_delays_none() {
    let mut rack = Rack::new("bmc");
    rack.call(|fences, view, b, out| fences.begin_attempt(view, b, Why::Tie, 1, Confirm, out));
    rack.answer("bmc", On);
    assert!(rack.has_failed());
    rack.fence(Why::Lost);
    assert_eq!(rack.asked(), [("bmc", CUT)]);
}

#[test]
fn r25_the_other_devices_are_asked_except_outlets_after_a_power_off_by_the_bmc() {
    for (first, order, answer, other, is_asked) in [
        ("outlet", CUT, Off, "bmc", true),
        ("left", CUT, Off, "right", true),
        ("bmc", CUT, Off, "bmc2", true),
        ("bmc", CUT, AlreadyOff, "outlet", true),
        ("bmc", Confirm, Off, "outlet", true),
        ("bmc", CUT, Off, "outlet", false),
        // A command without a `check` might switch the machine off.
        ("outlet", CUT, Off, "command", false),
    ] {
        let case = format!("{first} answers {order:?} with {answer:?}, then {other}");
        let mut rack = Rack::new(&format!("{first} | {other}"));
        rack.call(|fences, view, b, out| fences.begin_attempt(view, b, Why::Lost, 1, order, out));
        rack.answer(first, answer);
        assert_eq!(rack.asked(), is_asked.then_some((other, ReadPower)).as_slice(), "{case}");
        assert_eq!(rack.proved, !is_asked, "{case}");
    }
}

#[test]
fn r25_an_on_from_another_device_fails_the_level_and_its_silence_does_not() {
    for (answer, proves) in [(On, false), (Off, true), (no_answer(), true)] {
        let mut rack = Rack::ordered("outlet | bmc");
        rack.answer("outlet", AlreadyOff);
        rack.answer("bmc", answer.clone());
        assert_eq!(rack.proved, proves, "{answer:?}");
        assert_eq!(rack.asked() == [("bmc", CUT)], !proves, "{answer:?}");
    }
}

#[test]
fn r25_a_device_that_reports_on_just_after_the_power_off_is_asked_again() {
    let mut rack = Rack::ordered("outlet | bmc");
    rack.answer("outlet", Off);
    rack.answer("bmc", On);
    assert!(!rack.proved && rack.asked().is_empty());
    assert_eq!(rack.wakes_in(), Some(Span::millis(500)));
    rack.wait(Span::millis(500));
    assert_eq!(rack.asked(), [("bmc", ReadPower)]);
    rack.answer("bmc", Off);
    assert!(rack.proved);
}

#[test]
fn r25_a_lasting_on_still_counts_when_its_device_has_fallen_silent() {
    let mut rack = Rack::ordered("outlet | bmc");
    rack.answer("outlet", Off);
    rack.answer("bmc", On);
    rack.wait(LAG);
    rack.answer("bmc", On);
    assert_eq!(rack.asked(), [("bmc", CUT)]);
    rack.answer("bmc", no_answer());

    rack.wait(Span::secs(1));
    rack.fence(Why::Lost);
    rack.answer("outlet", AlreadyOff);
    rack.answer("bmc", no_answer());
    assert!(!rack.proved);
}

#[test]
fn r6_in_a_tie_the_next_level_waits_for_this_sides_turn() {
    let mut rack = Rack::new("outlet | bmc");
    rack.wait(rack.a.env.timing.deadtime);
    rack.fence(Why::Tie);
    assert_eq!(rack.fences.targets(), ["b".into()]);
    rack.answer("outlet", no_answer());
    // The other side's turn lasts from 3.1 to 6.3 seconds after the tie began.
    rack.wait(Span::secs(5));
    rack.fence(Why::Tie);
    assert_eq!(rack.asked(), []);
    rack.wait(Span::secs(2));
    rack.fence(Why::Tie);
    assert_eq!(rack.asked(), [("bmc", CUT)]);
}
