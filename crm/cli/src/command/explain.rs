//! `crm explain`: prints rows of the manual's tables. The pages are compiled into the program.

use crate::output::{Failure, Output};
use crm_api::Exit;

const MANUAL: &str = "/usr/share/doc/crm/docs";

macro_rules! pages {
    ($($path:literal),+) => { [$(($path, include_str!(concat!("../../../../docs/", $path)))),+] };
}

const PAGES: [(&str, &str); 6] = pages!(
    "troubleshooting.md",
    "reference/configuration.md",
    "reference/checks.md",
    "reference/alerts.md",
    "reference/readiness.md",
    "reference/witness.md"
);

pub(crate) fn run(word: &str, output: &mut Output) -> Result<Exit, Failure> {
    let found = explanations(word);
    if found.is_empty() {
        return Err(Failure::new(
            Exit::Failed,
            format!("{word:?} is neither the code of a problem nor a key of cluster.yaml"),
            "`crm status` prints codes in brackets; `crm agents info AGENT` explains parameters",
        ));
    }
    output.text(&found.join("\n"))?;
    Ok(Exit::Done)
}

/// One text for each table that has the word. Of a path, only the last key counts.
fn explanations(word: &str) -> Vec<String> {
    let word = word.trim_matches(['[', ']', ':']).rsplit(['.', '/']).next().unwrap_or(word);
    let (quoted, inline) = (format!("`{word}`"), format!("`{{{word}: ADDRESS}}`"));

    let mut found = Vec::new();
    for (path, page) in PAGES {
        let (mut section, mut columns) = ("", Vec::new());
        for line in page.lines() {
            let cells = Vec::from_iter(line.trim_matches('|').split(" | ").map(str::trim));
            if !line.starts_with('|') {
                section = line.strip_prefix('#').map_or(section, |it| it.trim_matches(['#', ' ']));
                columns.clear();
            } else if columns.is_empty() {
                columns = cells;
            } else if cells.first().is_some_and(|it| it.contains(&quoted)) || line.contains(&inline)
            {
                let lines = columns.iter().zip(cells).filter(|(_, cell)| !cell.is_empty());
                let lines = lines.map(|(name, cell)| format!("{name}: {}\n", without_links(cell)));
                found.push(format!(
                    "{}see: {section}, in {MANUAL}/{path}\n",
                    String::from_iter(lines)
                ));
            }
        }
    }
    found
}

fn without_links(markdown: &str) -> String {
    let (mut text, mut rest) = (String::new(), markdown);
    while let Some((before, after)) = rest.split_once("](") {
        let (plain, label) = before.rsplit_once('[').unwrap_or((before, ""));
        text.extend([plain, label]);
        rest = after.split_once(')').map_or("", |(_, rest)| rest);
    }
    (text + rest).replace("**", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_explained() {
        for key in crm_config::KEYS.iter().flat_map(|(_, keys)| *keys) {
            assert!(!explanations(key).is_empty(), "{key}");
        }
        assert_eq!(explanations("heartbeat.deadtime"), explanations("deadtime"));
        assert!(explanations("").is_empty() && explanations("dead").is_empty());
    }

    #[test]
    fn a_code_is_explained_without_markup() {
        let [text] = &explanations("[device-miswired]")[..] else { panic!("not one text") };
        assert!(
            text.contains("RISK\n") && text.contains("its address, plug or cabling,"),
            "{text}"
        );
    }
}
