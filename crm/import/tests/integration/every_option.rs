//! The property behind "nothing is dropped in silence": changing or adding any option of an example changes the result or its findings.
//!
//! Only what a finding has already given up as a whole is exempt, and so are secrets and the names of XML elements' `id`.

use crate::support::{EXPECTED, cases, import, parts};
use crm_import::{File, Imported, Kind};
use std::fs;

/// One line of a file, in each of the forms of which at least one must be noticed.
struct Edit {
    what: String,
    forms: Vec<String>,
}

/// An option that no tool has.
const UNKNOWN: &str = "zzq";

fn is_of_a_word(letter: char) -> bool {
    letter.is_alphanumeric() || "_.-".contains(letter)
}

/// In `#uname` and inside quotes, a `#` begins no comment.
fn without_comment(line: &str) -> &str {
    let is_comment = |(at, _): &(usize, &str)| {
        !line[*at..].starts_with("#uname") && line[..*at].matches('"').count().is_multiple_of(2)
    };
    &line[..line.match_indices('#').find(is_comment).map_or(line.len(), |(at, _)| at)]
}

/// Replaces each word of the line by other values.
fn changes(line: &str) -> Vec<Edit> {
    let said = without_comment(line);
    let mut edits = Vec::new();
    let mut start = 0;
    for piece in said.split_inclusive(|letter| !is_of_a_word(letter)) {
        let word = piece.trim_end_matches(|letter| !is_of_a_word(letter));
        let (before, after) = (&line[..start], &line[start + word.len()..]);
        start += piece.len();
        if word.is_empty()
            || has_no_meaning(before)
            || is_pacemakers_bookkeeping(before, word, after)
        {
            continue;
        }
        // A number may count only by comparison with others.
        let values = match word.parse::<i64>() {
            Ok(number) => {
                [number + 1, 0, number * 1000 + 7, -number - 1].map(|it| it.to_string()).to_vec()
            }
            Err(_) if word.parse::<std::net::Ipv4Addr>().is_ok() => {
                vec!["198.51.100.77".to_owned()]
            }
            Err(_) => vec![format!("{word}{UNKNOWN}"), UNKNOWN.to_owned()],
        };
        let forms = values.iter().map(|value| format!("{before}{value}{after}")).collect();
        edits.push(Edit { what: format!("changing `{word}`"), forms });
    }
    edits
}

/// Whether the word that follows `before` is a secret, which is never copied, or a mere identifier in XML.
fn has_no_meaning(before: &str) -> bool {
    let words: Vec<&str> = before.split_whitespace().collect();
    let last = words.last().copied().unwrap_or_default().to_lowercase();
    let is_secret = |text: &str| {
        ["passw", "auth_pass", "secret", "community"].iter().any(|it| text.contains(it))
    };
    let is_xml = before.contains('<');
    is_secret(&last) && (last.contains('=') || before.ends_with(' ') && words.len() == 1)
        || is_xml && (last.starts_with("id=") || last.starts_with("value=") && is_secret(before))
        || words.first() == Some(&"stonith_host") && words.len() == 6
}

/// The ids of constraints, nodes and sets, which nothing refers to, and the version of a CIB.
fn is_pacemakers_bookkeeping(before: &str, word: &str, after: &str) -> bool {
    let has_id = ["location ", "colocation ", "order ", "property ", "rsc_defaults "];
    has_id.contains(&before)
        || before == "node " && after.starts_with(": ")
        || before.contains('<') && word == "id"
        || before.starts_with("<cib ") && before.ends_with('"') && !before.contains('>')
}

/// Adds an unknown option to the line, and another one after it.
fn additions(line: &str, file: &File) -> Vec<Edit> {
    let edit =
        |what: &str, form: String| Edit { what: format!("adding {what}"), forms: vec![form] };
    if file.text.trim_start().starts_with('<') {
        let Some(end) = line.find("/>").into_iter().chain(line.find('>')).min() else {
            return Vec::new();
        };
        let mut edits = vec![edit("an element", format!("{line}<{UNKNOWN} a=\"1\"/>"))];
        if !line.trim_start().starts_with("</") {
            edits.push(edit(
                "an attribute",
                format!("{} {UNKNOWN}=\"1\"{}", &line[..end], &line[end..]),
            ));
        }
        return edits;
    }
    let said = without_comment(line).trim_end();
    let end = said.trim_end_matches(['\\', '{', ' ', '\t']).len();
    let option = if line.contains('=') { format!("{UNKNOWN}=1") } else { UNKNOWN.to_owned() };
    let mut edits = vec![edit("a word", format!("{} {option} {}", &line[..end], &line[end..]))];
    if !said.ends_with('\\') {
        edits.push(edit("a line", format!("{line}\n{UNKNOWN} 1")));
    }
    edits
}

/// Whether a finding gives up the statement of this line, or a block around it, as a whole.
fn is_given_up(whole: &Imported, file: &File, lines: &[&str], index: usize) -> bool {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let first_word = |text: &str| {
        text.split(|it| !is_of_a_word(it)).find(|it| !it.is_empty()).map(str::to_lowercase)
    };
    let mut deepest = depth(lines[index]) + 1;
    // The line that closes a block belongs to it.
    let closes =
        lines[index].trim_start().starts_with('}') || lines[index].trim_start().starts_with("</");
    (0..=index - usize::from(closes && index > 0)).rev().any(|at| {
        if lines[at].trim().is_empty() || depth(lines[at]) >= deepest {
            return false;
        }
        deepest = depth(lines[at]);
        whole.findings.iter().any(|finding| {
            matches!(finding.kind, Kind::NotCarriedOver | Kind::NotNeeded)
                && (&*finding.at.file, finding.at.line) == (file.name.as_str(), at + 1)
                && first_word(&finding.at.words) == first_word(&lines[at].replace("<rsc_", "<"))
        })
    })
}

/// What a user gets, without the line numbers, which an added line shifts.
fn outcome(imported: &Imported) -> (Vec<&str>, Vec<(Kind, &str, &str)>, &[File]) {
    let lines = imported
        .yaml
        .lines()
        .filter(|line| !line.trim_start().starts_with('#') || is_left_out(line));
    let findings =
        imported.findings.iter().map(|it| (it.kind, it.at.words.as_str(), it.why.as_str()));
    (lines.collect(), findings.collect(), &imported.files)
}

/// A line of the configuration that has become a comment, unlike the text of a finding.
fn is_left_out(line: &str) -> bool {
    let text = line.trim_start_matches([' ', '#']);
    let key = text.split(' ').next().unwrap();
    key == "-" || key.ends_with(':') && key.matches(':').count() == 1
}

/// The edits that change nothing, of every `step`th.
fn unnoticed(step: usize) -> Vec<String> {
    let (mut silent, mut count) = (Vec::new(), 0_usize);
    let only = std::env::var("ONLY").unwrap_or_default();
    for (tool, path) in
        cases().into_iter().filter(|(_, path)| path.to_string_lossy().contains(&only))
    {
        let text = fs::read_to_string(&path).unwrap();
        let (files, known) = parts(text.split(EXPECTED).next().unwrap());
        let Ok(whole) = import(&tool, files.clone(), &known) else { continue };
        // Keys are secrets, and other files count only as far as the main ones refer to them.
        let is_main = |file: &File| {
            tool != "heartbeat"
                || file.name.ends_with("ha.cf")
                || file.name.ends_with("haresources")
        };
        for (number, file) in files.iter().enumerate().filter(|(_, file)| is_main(file)) {
            let lines: Vec<&str> = file.text.lines().collect();
            for (index, line) in lines.iter().enumerate() {
                let said = line.trim_start();
                let is_comment = said.starts_with(['#', '!'])
                    || said.starts_with("<!--")
                    || said.starts_with("<?")
                    // Pacemaker's record of what runs now.
                    || said.starts_with("<status>");
                if said.is_empty() || is_comment || is_given_up(&whole, file, &lines, index) {
                    continue;
                }
                for edit in changes(line).into_iter().chain(additions(line, file)) {
                    count += 1;
                    let is_noticed = |form: &String| {
                        let (mut files, mut lines) = (files.clone(), lines.clone());
                        lines[index] = form;
                        files[number].text = lines.join("\n") + "\n";
                        !import(&tool, files, &known)
                            .is_ok_and(|other| outcome(&other) == outcome(&whole))
                    };
                    if count.is_multiple_of(step) && !edit.forms.iter().any(is_noticed) {
                        let name = path.file_name().unwrap().display();
                        silent.push(format!("{tool}/{name}: {} in: {said}", edit.what));
                    }
                }
            }
        }
    }
    assert!(count > 1500 || !only.is_empty(), "only {count} edits");
    eprintln!("{} edits", count / step);
    silent
}

#[test]
fn a_sample_of_changed_and_added_options_is_noticed() {
    let silent = unnoticed(7);
    assert!(silent.is_empty(), "nothing comes of:\n{}", silent.join("\n"));
}

/// `ONLY=TEXT` limits it to the examples whose path contains the text.
#[test]
#[ignore = "takes minutes: tests/run imports"]
fn every_changed_and_added_option_is_noticed() {
    let silent = unnoticed(1);
    assert!(silent.is_empty(), "nothing comes of:\n{}", silent.join("\n"));
}
