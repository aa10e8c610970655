//! A typist applies random slips and correct edits with `--safe --revert-on-failure`. The judge is
//! a client, which keeps asking the real server.

mod layouts;
mod slips;

use super::support::{WEB, say, setting};
use crm_collections::SortedMap;
use crm_sim::random::Random;
use crm_tests::namespaces::Laboratory;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);

struct Layout<'a> {
    lab: &'a Laboratory,
    /// A shell command that succeeds if the server at the address `$0` answers.
    client: &'a str,
    /// Each replaces a text by another, and leaves a configuration that works.
    correct_edits: &'a [(&'a str, &'a str)],
}

impl Layout<'_> {
    fn is_served(&self, address: &str) -> bool {
        let done =
            self.lab.client("timeout").args(["5", "sh", "-c", self.client, address]).output();
        done.expect("the client").status.success()
    }

    /// The result of `crm apply`, and whether a request has failed meanwhile.
    fn apply(&self, text: &str) -> (Value, bool) {
        let node = self.lab.node("beta");
        let file = node.etc("new.yaml").display().to_string();
        std::fs::write(&file, text).expect("the edit");

        let (mut client, has_ended) = (self.lab.client("timeout"), AtomicBool::new(false));
        client.args(["5", "sh", "-c", self.client, WEB]);
        std::thread::scope(|scope| {
            let asking = scope.spawn(|| {
                while !has_ended.load(Ordering::Relaxed) {
                    if !client.output().expect("the client").status.success() {
                        return true;
                    }
                    std::thread::sleep(Duration::from_millis(20));
                }
                false
            });
            let options =
                ["apply", "-y", "--json", "--safe", "--revert-on-failure", "--timeout=20s", &file];
            let done = node.try_run("crm", &options);
            has_ended.store(true, Ordering::Relaxed);
            let result = serde_json::from_str(&done.expect("beta has power").stdout).expect("JSON");
            (result, asking.join().expect("the client"))
        })
    }

    fn wait_served(&self, address: &str, what: &str) {
        self.lab.wait(&format!("the client is served after the typist {what}"), LIMIT, |lab| {
            lab.view().is_some_and(|it| it.rollouts.is_empty()) && self.is_served(address)
        });
        assert_eq!(self.lab.fence_requests(), Vec::<String>::new(), "{what}");
    }

    fn make_slips(&self, good: &str, dice: &mut Random) {
        let mut counts: SortedMap<(&str, bool), usize> = SortedMap::new();
        // Slips in the sections above these break a link or a fencing device, but no group.
        let head =
            ["\nchecks:", "\nservices:", "\ngroups:"].iter().filter_map(|it| good.find(it)).min();
        let (head, body) = good.split_at(head.expect("groups"));

        for _ in 0..setting("CRM_SLIPS", 75) {
            let (text, what) = slips::draw(body, dice);
            let (result, was_interrupted) = self.apply(&format!("{head}{text}"));
            let outcome = match result["error"].is_null() {
                true => "works",
                false if result["reverted"] == true => "reverted",
                false if result["objections"][0].is_object() => "refused by a node",
                false => "refused for its text",
            };
            *counts.entry((outcome, was_interrupted)).or_default() += 1;
            if was_interrupted || outcome == "reverted" {
                say(format_args!("{outcome}, interrupted: {was_interrupted}: {what}"));
            }

            if outcome == "works" {
                // Another free address is as good as the first.
                let mut values = result["values"].as_array().into_iter().flatten();
                let changed =
                    values.find(|it| it["old"].as_str().is_some_and(|old| old.starts_with(WEB)));
                let address = changed.and_then(|it| it["new"].as_str()?.split('/').next());
                self.wait_served(address.unwrap_or(WEB), &what);
                self.lab.node("beta").crm(&["apply", "--rollback", "--yes", "--wait"]);
            }
            assert_eq!(self.lab.node("beta").crm(&["config"]), good, "{what}: {result}");
            self.wait_served(WEB, &what);
        }

        say(format_args!("(outcome, interrupted): {counts:?}"));
        let failed = || counts.iter().filter(|((outcome, _), _)| *outcome != "works");
        let interrupted: usize = failed().filter(|it| it.0.1).map(|it| it.1).sum();
        assert!(interrupted * 20 <= failed().map(|it| it.1).sum(), "{counts:?}");
    }

    fn run(&self) {
        let mut dice = Random::new(setting("CRM_SEED", 1));
        self.wait_served(WEB, "begins");
        let mut text = self.lab.node("beta").crm(&["config"]);
        self.make_slips(&text, &mut dice);

        for _ in 0..setting("CRM_EDITS", 25) {
            let (old, new) = self.correct_edits[dice.index(self.correct_edits.len())];
            let (old, new) = if text.contains(new) { (new, old) } else { (old, new) };
            assert!(text.contains(old), "{old}\n{text}");
            text = text.replacen(old, new, 1);
            let (result, _) = self.apply(&text);
            if result["objections"][0].is_null() && result["preview"]["side_effects"][0].is_string()
            {
                // `--safe` allows no move of a group for the restart of its service.
                let file = self.lab.node("beta").etc("new.yaml").display().to_string();
                self.lab.node("beta").crm(&[
                    "apply",
                    "-y",
                    "--revert-on-failure",
                    "--timeout=20s",
                    &file,
                ]);
            } else {
                assert!(result["error"].is_null(), "{new}: {result}");
            }
            self.wait_served(WEB, &format!("writes {new}"));
        }
    }
}
