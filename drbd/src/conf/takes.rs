//! The values that an option accepts, and the DRBD versions that know it.

use super::lex::Word;
use crate::clip;

/// The generations of DRBD, as far as their configuration differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Era {
    /// 8.4, the module in mainline kernels.
    Eight,
    /// 9.
    Nine,
}

/// The versions of DRBD that know a keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Known {
    Always,
    /// Up to 8.3; 8.4 has another word.
    Before(&'static str),
    Eight,
    Nine,
}

impl Known {
    pub(super) fn to(self, era: Era) -> bool {
        match self {
            Known::Always => true,
            Known::Before(_) | Known::Eight => era == Era::Eight,
            Known::Nine => era == Era::Nine,
        }
    }
}

/// The values that an option accepts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Takes {
    /// Nothing.
    Nothing,
    /// `yes`, `no`, or nothing for `yes`; the name may begin with `no-` instead.
    YesNo,
    /// One of these.
    One(&'static [&'static str]),
    /// Minimum, maximum, and the bytes per unit of a bare number (0 if it is not an amount of data).
    Number(u64, u64, u64),
    /// A number from 1, or one of these words.
    NumberOr(&'static [&'static str]),
    /// A string shorter than this many bytes.
    Text(usize),
    /// Several words.
    Words,
}

/// Why an option's value is invalid, and what to do.
pub(super) struct InvalidValue {
    pub(super) what: String,
    pub(super) hint: String,
}

impl Takes {
    /// Checks the values of an option; `None` if the values are valid.
    pub(super) fn value_error(self, option: &str, values: &[Word]) -> Option<InvalidValue> {
        let expected = match (self, values) {
            (Takes::Words, [_, ..]) | (Takes::Nothing | Takes::YesNo, []) => return None,
            (Takes::Words, []) => "a value".to_owned(),
            (Takes::Nothing, _) => "`;`".to_owned(),
            (_, [first, second, ..]) => {
                let hint = match second.line > first.line {
                    true => "is a `;` missing at the end of the line?",
                    false => "a value with spaces needs quotes",
                };
                let what = format!(
                    "expected `;` after `{option} {}`, found `{}`",
                    clip(&first.text),
                    clip(&second.text)
                );
                return Some(InvalidValue { what, hint: hint.to_owned() });
            }
            (_, [value]) => self.expected(&value.text)?,
            (_, []) => self.expected("").unwrap_or_else(|| "a value".to_owned()),
        };
        let found =
            values.first().map_or("`;`".to_owned(), |value| format!("`{}`", clip(&value.text)));
        let what = format!("expected {expected} for `{option}`, found {found}");
        Some(InvalidValue { what, hint: format!("`man drbd.conf` describes `{option}`") })
    }

    /// Describes the expected value; `None` if `value` is valid.
    fn expected(self, value: &str) -> Option<String> {
        let one_of = |words: &[&str]| format!("one of {}", words.join(", "));
        let (good, expected) = match self {
            Takes::Nothing | Takes::Words => (true, String::new()),
            Takes::YesNo => (matches!(value, "yes" | "no"), "`yes` or `no`".to_owned()),
            Takes::One(words) => (words.iter().any(|word| is_one(word, value)), one_of(words)),
            Takes::Number(from, to, unit) => {
                let good = number(value, unit).is_some_and(|number| (from..=to).contains(&number));
                let expected = match unit {
                    0 => format!("a number from {from} to {to}"),
                    _ => "an amount such as 512K or 10M, within DRBD's limits".to_owned(),
                };
                (good, expected)
            }
            Takes::NumberOr(words) => {
                let good =
                    words.contains(&value) || number(value, 0).is_some_and(|number| number > 0);
                (good, format!("a number or {}", one_of(words)))
            }
            Takes::Text(most) => {
                (!value.is_empty() && value.len() < most, format!("1 to {} characters", most - 1))
            }
        };
        (!good).then_some(expected)
    }
}

/// Case is ignored (`protocol c`), and a word that ends in `-` matches as a prefix.
fn is_one(word: &str, value: &str) -> bool {
    word.eq_ignore_ascii_case(value) || word.ends_with('-') && value.starts_with(word)
}

/// `20`, and for amounts `10M`, in the unit that the option counts.
fn number(text: &str, unit: u64) -> Option<u64> {
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let number: u64 = crate::fields::number(digits)?;
    let factor = match text.get(digits.len()..)? {
        "" => return Some(number),
        "s" => 512,
        "K" | "k" => 1 << 10,
        "M" | "m" => 1 << 20,
        "G" | "g" => 1 << 30,
        _ => return None,
    };
    number.checked_mul(factor)?.checked_div(unit.max(1))
}
