//! The text of each type of attribute.

use super::{Checked, Data, LogEnd, Position, Role};

/// A value that the contract writes as text.
pub trait Value: Sized {
    fn read(text: &str) -> Option<Self>;
    fn text(&self) -> String;
}

/// A field of the report. It has its default if the attribute is missing or malformed.
pub(super) trait Field: Default {
    fn from_attribute(text: &str) -> Self;
    fn to_attribute(&self) -> Option<String>;
}

impl<T: Value> Field for Option<T> {
    fn from_attribute(text: &str) -> Self {
        T::read(text)
    }

    fn to_attribute(&self) -> Option<String> {
        self.as_ref().map(T::text)
    }
}

/// An empty list is left out.
impl<T: Value> Field for Vec<T> {
    fn from_attribute(text: &str) -> Self {
        words(text)
    }

    fn to_attribute(&self) -> Option<String> {
        (!self.is_empty()).then(|| self.text())
    }
}

/// A flag counts with any value.
impl Field for bool {
    fn from_attribute(_: &str) -> Self {
        true
    }

    fn to_attribute(&self) -> Option<String> {
        self.then(|| self.text())
    }
}

/// Reads a list that is separated by spaces, and skips its malformed words.
#[must_use]
pub fn words<T: Value>(text: &str) -> Vec<T> {
    text.split_whitespace().filter_map(T::read).collect()
}

macro_rules! values {
    ($(impl$(<$item:ident>)? for $type:ty: |$text:tt| $read:expr, |$value:tt| $write:expr;)*) => {$(
        impl$(<$item: Value>)? Value for $type {
            fn read($text: &str) -> Option<Self> {
                $read
            }

            fn text(&self) -> String {
                let $value = self;
                $write
            }
        }
    )*};
}

const ROLES: [(Role, &str); 3] =
    [(Role::Unknown, "unknown"), (Role::Standby, "standby"), (Role::Primary, "primary")];
const DATA: [(Data, &str); 5] = [
    (Data::Unknown, "unknown"),
    (Data::Empty, "empty"),
    (Data::Rewinding, "rewinding"),
    (Data::Standby, "standby"),
    (Data::Primary, "primary"),
];

/// Any other text stands for the first variant.
fn variant<T: Copy>(names: &[(T, &str)], text: &str) -> Option<T> {
    names.iter().find(|(_, name)| *name == text).or(names.first()).map(|(variant, _)| *variant)
}

fn name<T: PartialEq>(names: &[(T, &str)], variant: &T) -> String {
    names.iter().find(|(it, _)| it == variant).map_or("", |(_, name)| name).to_owned()
}

fn pair<A: Value, B: Value>(text: &str, separator: char) -> Option<(A, B)> {
    let (first, second) = text.split_once(separator)?;
    Some((A::read(first)?, B::read(second)?))
}

values! {
    impl for String: |text| Some(text.to_owned()), |it| it.clone();
    impl for u32: |text| text.parse().ok(), |it| it.to_string();
    impl for u64: |text| text.parse().ok(), |it| it.to_string();
    impl for bool: |text| Some(text == "yes"), |it| if *it { "yes" } else { "no" }.to_owned();
    impl for Checked: |_| Some(Checked), |_| "checked".to_owned();
    impl for Role: |text| variant(&ROLES, text), |it| name(&ROLES, it);
    impl for Data: |text| variant(&DATA, text), |it| name(&DATA, it);
    impl for Position: |text| Position::parse(text), |it| it.to_string();
    impl for LogEnd: |text| Position::parse(text).map(LogEnd::from), |it| it.to_string();
    impl for (u64, u64): |text| pair(text, '/'), |it| format!("{}/{}", it.0, it.1);
    impl for (u64, String): |text| pair(text, ' '), |it| format!("{} {}", it.0, it.1);
    impl<T> for (String, T): |text| pair(text, '='), |it| format!("{}={}", it.0, it.1.text());
    impl<T> for Vec<T>: |text| Some(words(text)),
        |it| Vec::from_iter(it.iter().map(T::text)).join(" ");
}
