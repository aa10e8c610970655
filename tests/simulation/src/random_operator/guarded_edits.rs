//! Edits with `--revert-on-failure`, many of which cannot work (R42).

use super::NODES;
use super::draft::Draft;
use super::moment::Moment;
use super::{Finding, Operated, Operator, observe, text_of};
use crm_core::data::command::Command;
use crm_core::data::revision::ApplyOptions;
use crm_core::types::time::Span;

/// Less than one [`Operated::idle`].
const LIMIT: Span = Span::secs(40);

impl<C: Operated> Operator<'_, C> {
    pub(super) fn guarded_edit(&mut self, before: Moment) -> Result<Moment, Finding> {
        let before = self.tidy_up(before)?;
        let mut draft = before.draft.clone();
        let is_only_a_slip = self.editor.rng.chance(400);
        if !is_only_a_slip {
            draft = self.editor.edit(&draft);
        }
        let has_slip = is_only_a_slip || self.editor.rng.chance(400);
        let is_harmless = has_slip && self.editor.slip(&mut draft) == Some(true) && is_only_a_slip;

        let command = self.apply(&draft, Some(LIMIT));
        let node = NODES[self.editor.rng.index(2)];
        let preview = self.cluster.preview(node, &command);
        if text_of(self.cluster, &draft) == text_of(self.cluster, &before.draft)
            || !self.cluster.execute(node, &command)
        {
            return Ok(before);
        }
        let has_fault = self.editor.rng.chance(self.faults * 5);
        if has_fault {
            let victim = self.editor.pick(before.draft.nodes()).unwrap_or(node);
            self.cluster.disturb(victim, &mut self.editor.rng);
        }

        // Another edit on probation is refused until this one has been judged.
        let probe = format!("{}# probe\n", self.cluster.config());
        let probe = Command::Apply { text: probe, base: None, options: None };
        for _ in 0..4 {
            self.cluster.settle();
            if self.cluster.preview(node, &probe).is_some() {
                break;
            }
            self.cluster.idle();
        }
        if has_fault {
            self.cluster.execute(node, &Command::Clear { group: None, node: None });
        }
        self.cluster.idle();

        let after = observe(self.cluster, &[&before.draft, &draft])?.following(&before);
        let is_stuck = self.cluster.preview(node, &self.apply(&before.draft, None)).is_none();
        let calls = self.cluster.take_calls();
        let step = super::Step {
            before: &before,
            after: &after,
            calls,
            has_fault,
            coverage: &self.coverage,
        };
        step.judge_probation(&draft, &preview.unwrap_or_default(), is_harmless, is_stuck)?;
        Ok(after)
    }

    /// Ends every maintenance, and repairs the configuration.
    fn tidy_up(&mut self, before: Moment) -> Result<Moment, Finding> {
        let mut draft = before.draft.clone();
        draft.repair();
        let maintained = before.status.maintained.keys().cloned();
        let mut commands = Vec::from_iter(maintained.map(|group| Command::Maintain {
            group,
            on: false,
            lasts: None,
        }));
        commands.extend([
            Command::Maintenance { on: false, lasts: None },
            Command::StartCluster,
            self.apply(&draft, None),
        ]);
        for command in commands {
            self.cluster.execute(NODES[0], &command);
        }

        let after = observe(self.cluster, &[&draft, &before.draft])?.following(&before);
        self.cluster.take_calls();
        self.await_failback(after)
    }

    fn apply(&self, draft: &Draft, revert_after: Option<Span>) -> Command {
        let options = Some(Box::new(ApplyOptions { revert_after, ..ApplyOptions::default() }));
        Command::Apply { text: text_of(self.cluster, draft), base: None, options }
    }
}
