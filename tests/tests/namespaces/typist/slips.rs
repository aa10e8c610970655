//! The mistakes of a typist.

use crm_sim::random::Random;

/// The text with a dropped line, two swapped lines, or a changed character in a value.
pub(super) fn draw(text: &str, dice: &mut Random) -> (String, String) {
    loop {
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        let at = dice.index(lines.len());
        let line = lines[at].trim().to_owned();
        let what = match dice.below(5) {
            _ if line.is_empty() || line.starts_with('#') => continue,
            0 => format!("drops `{}`", lines.remove(at).trim()),
            1 if at + 1 < lines.len() => {
                lines.swap(at, at + 1);
                format!("swaps `{line}` with the next line")
            }
            _ => {
                let Some(typed) = mistype(&lines[at], dice) else { continue };
                lines[at] = typed;
                format!("types `{}` for `{line}`", lines[at].trim())
            }
        };
        return (lines.join("\n") + "\n", what);
    }
}

/// Changes one character of a path, an address, a script, a user or an interface.
fn mistype(line: &str, dice: &mut Random) -> Option<String> {
    let (mut places, mut start, mut previous) = (Vec::new(), 0, "");
    for word in line.split(" #").next()?.split(' ') {
        let is_value = word.contains('/')
            || word.matches('.').count() == 3
            || word.starts_with("lsb:")
            || ["user:", "interface:"].contains(&previous);
        let letters = word.char_indices().filter(|it| is_value && it.1.is_ascii_alphanumeric());
        places.extend(letters.map(|(at, _)| start + at));
        (start, previous) = (start + word.len() + 1, word);
    }

    let at = *places.get(dice.index(places.len()))?;
    let mut bytes = line.as_bytes().to_vec();
    bytes[at] = match bytes[at].is_ascii_digit() {
        true => b'0' + dice.below(10) as u8,
        false => b'a' + dice.below(26) as u8,
    };
    String::from_utf8(bytes).ok().filter(|typed| typed != line)
}
