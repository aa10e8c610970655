//! The service of `Pair` and `Light`: a writer of numbered lines, and what its client has seen acknowledged.

use crm_collections::SortedSet;

use crm_tests::machines::Machine;

use crate::minimal_nodes::fetch;
use crate::pair::LONG;

/// Appends `NUMBER INSTANCE NODE` to `lines`, syncs it, and then copies the line to `acknowledged`.
///
/// The numbers continue from the last line on the disk. The instance is new at each start, so a line that
/// replaces a lost one differs from it.
pub(crate) const WRITER: &str = "cd /srv/web
node=$(hostname)
echo $node >served-by
read -r instance </proc/sys/kernel/random/uuid
number=$(tail -n 1 lines 2>/dev/null)
number=${number%% *}
while :; do
    number=$((${number:-0} + 1))
    line=\"$number ${instance%%-*} $node\"
    echo $line >>lines && sync lines || exit
    echo $line >acknowledged.new && mv acknowledged.new acknowledged
    sleep 0.2
done
";

/// The acknowledged lines that the client has fetched, with their numbers. They are kept here because the file
/// `acknowledged` is not synced, and may show an earlier line after a power cut.
#[derive(Default)]
pub(crate) struct AcknowledgedLines(SortedSet<(u64, String)>);

impl AcknowledgedLines {
    /// Waits until the service shows an acknowledged line, remembers it, and returns its number.
    pub(crate) fn fetch(&mut self, client: &mut Machine) -> u64 {
        let line = client.until(&format!("{} | grep .", fetch("acknowledged")), LONG).unwrap();
        let number = line.split(' ').next().unwrap().parse().unwrap();
        self.0.insert((number, line.trim().to_owned()));
        number
    }

    /// Asserts that the served lines have no gap, and include every acknowledged one up to `number`.
    /// Returns how many nodes wrote one after the other.
    pub(crate) fn assert_kept(&self, client: &mut Machine, number: u64) -> usize {
        let text = client.ok(&fetch("lines")).unwrap();
        for (expected, line) in (1..).zip(text.lines()) {
            let in_order = line.starts_with(&format!("{expected} "));
            assert!(in_order, "expected line {expected}, found {line:?}");
        }
        for (_, line) in self.0.iter().filter(|(at, _)| *at <= number) {
            let kept = text.lines().any(|stored| stored == line);
            assert!(kept, "{line:?} was acknowledged, but is not in\n{text}");
        }

        let mut writers: Vec<_> = text.lines().map(|line| line.rsplit(' ').next()).collect();
        writers.dedup();
        writers.len()
    }
}
