//! Masks the strings of JSON, so that it stays valid. It works on the text, because
//! `serde_json::Value` cannot hold 128-bit numbers.

use crm_config::Redactor;

/// Masks each string value for which `applies(keys, value)` holds. `keys` lead from the root to
/// that value.
pub(crate) fn mask(
    json: &str,
    redactor: &Redactor,
    applies: impl Fn(&[&str], &str) -> bool,
) -> String {
    let (mut shown, mut rest, mut keys) = (String::with_capacity(json.len()), json, Vec::new());
    while let Some((before, string)) = rest.find('"').map(|at| rest.split_at(at)) {
        for byte in before.bytes() {
            match byte {
                b'{' => keys.push(""),
                b'}' => keys.truncate(keys.len().saturating_sub(1)),
                _ => {}
            }
        }
        shown.push_str(before);

        let mut strings = serde_json::Deserializer::from_str(string).into_iter::<String>();
        let Some(Ok(text)) = strings.next() else { return shown };
        let (written, after) = string.split_at(strings.byte_offset());
        if let Some(key) = keys.last_mut().filter(|_| after.starts_with(':')) {
            *key = written.trim_matches('"');
            shown.push_str(written);
        } else if applies(&keys, &text) {
            shown.push_str(&serde_json::Value::from(redactor.redact(&text)).to_string());
        } else {
            shown.push_str(written);
        }
        rest = after;
    }
    shown + rest
}
