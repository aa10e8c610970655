//! When an attempt ends, and when its result is void.

use super::fixture::{CUT, Rack, TIMEOUT, no_answer};
use crate::FenceResult::Off;
use crate::consensus::tests::fixture::{FIRST_RUN, SECOND_RUN, TICK};
use crate::data::command::Origin;
use crate::fencing::{LAG, Why};
use crate::types::id::RequestId;
use crate::types::time::Span;

#[test]
fn an_order_without_an_answer_fails_five_seconds_after_its_timeout() {
    let mut rack = Rack::ordered("bmc");
    let limit = TIMEOUT + Span::secs(5);
    assert_eq!(rack.wakes_in(), Some(limit));
    rack.wait(limit.saturating_sub(TICK));
    assert_eq!(rack.asked(), [("bmc", CUT)]);
    rack.wait(TICK);
    assert!(rack.has_failed() && rack.asked().is_empty());
}

#[test]
fn the_delay_between_attempts_doubles_and_does_not_hold_up_an_operator() {
    let mut rack = Rack::ordered("bmc");
    for delay in [1, 2, 4, 8, 16, 30, 30].map(Span::secs) {
        rack.answer("bmc", no_answer());
        rack.fence(Why::Lost);
        assert_eq!(rack.asked(), []);
        assert_eq!(rack.plan_at, Some(rack.a.env.now + delay));
        rack.wait(delay);
        assert_eq!((rack.wakes_in(), rack.fences.next_retry(rack.a.env.now)), (None, None));
        rack.fence(Why::Lost);
    }
    rack.answer("bmc", no_answer());
    rack.fence(Why::Operator(Origin::Local(RequestId(1))));
    assert_eq!(rack.asked(), [("bmc", CUT)]);
}

#[test]
fn r12_an_answer_is_void_if_a_later_instance_has_got_authority_since_the_order() {
    for (live, before, after, proves) in [
        (FIRST_RUN, None, FIRST_RUN, true),
        (FIRST_RUN, None, SECOND_RUN, false),
        (FIRST_RUN, Some(FIRST_RUN), SECOND_RUN, false),
        (SECOND_RUN, Some(FIRST_RUN), FIRST_RUN, true),
    ] {
        let mut rack = Rack::new("bmc");
        if live != FIRST_RUN {
            rack.a.meet("b", live);
        }
        rack.a.peer("b").alive = false;
        rack.a.peer("b").authority_to = before;
        rack.fence(Why::Lost);
        rack.a.peer("b").authority_to = Some(after);
        rack.answer("bmc", Off);
        assert_eq!(rack.proved, proves, "{live:?} is fenced; authority: {before:?}, {after:?}");
    }
}

#[test]
fn h5_an_answer_to_an_order_of_an_earlier_epoch_is_void() {
    let mut rack = Rack::ordered("bmc");
    rack.a.stand();
    rack.answer("bmc", Off);
    assert!(rack.has_failed());
}

#[test]
fn h27_the_return_of_a_node_cancels_its_fencing_unless_a_stop_failed_there() {
    for (why, cancelled) in [(Why::Lost, true), (Why::StopFailed, false)] {
        let mut rack = Rack::new("bmc");
        rack.fence(why);
        rack.call(|fences, view, b, out| fences.cancel_fences_of_reachable(view.env, b, out));
        assert_eq!(rack.asked().is_empty(), cancelled);
    }
}

#[test]
fn the_end_of_a_term_cancels_its_orders() {
    let mut rack = Rack::ordered("left right");
    rack.call(|fences, _, _, out| fences.cancel_all(out));
    assert!(rack.has_failed() && rack.asked().is_empty());
}

#[test]
fn r26_a_node_must_fall_silent_soon_after_its_power_off() {
    for falls_silent in [true, false] {
        let mut rack = Rack::ordered("bmc");
        rack.a.peer("b").alive = true;
        rack.answer("bmc", Off);
        let limit = LAG + rack.a.env.timing.deadtime;
        assert_eq!((rack.proved, rack.wakes_in()), (false, Some(limit)));
        rack.a.peer("b").late = falls_silent;
        rack.wait(limit);
        assert_eq!((rack.proved, rack.has_failed()), (falls_silent, !falls_silent));
    }
}

#[test]
fn r28_a_node_that_is_cut_off_is_not_dead_while_its_packets_arrive() {
    let mut rack = Rack::ordered("bmc");
    rack.a.peer("b").cut_off = true;
    rack.a.peer("b").instances.last_packet = Some(rack.a.env.now);
    rack.answer("bmc", Off);
    assert!(!rack.proved);
    rack.wait(rack.a.env.timing.warntime);
    assert!(rack.proved);
}
