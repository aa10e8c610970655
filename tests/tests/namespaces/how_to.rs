//! Reads the commands of a how-to page, so that a test runs what the reader would type.

use crate::support::TWO;

/// The commands in one section of a page, each with a node that the comment above it names.
pub(crate) fn commands<'a>(page: &'a str, heading: &str) -> Vec<(&'a str, &'a str)> {
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).expect("the section");
    let (mut nodes, mut all): (Vec<&str>, _) = (Vec::new(), Vec::new());
    for line in rest.lines().take_while(|line| !line.starts_with("## ")) {
        match line.strip_prefix("    ") {
            None => nodes.clear(),
            Some("# on both") => nodes = TWO.to_vec(),
            Some(comment) if comment.starts_with("# on ") => nodes = vec![&comment[5..]],
            Some(command) => all.extend(nodes.iter().map(|node| (*node, command))),
        }
    }
    assert!(!all.is_empty(), "no command in {heading}");
    all
}
