//! Checks parameter values against the meta-data.

use crm_collections::SortedMap;
use std::fmt;
use std::net::IpAddr;

use super::{Kind, MetaData, Parameter};

/// One thing that is wrong with the given parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// A required parameter has no value.
    Missing {
        /// Its name.
        parameter: String,
        /// What it is for.
        description: String,
    },
    /// The agent has no parameter of this name.
    Unknown {
        /// The name that was given.
        parameter: String,
        /// A known name that looks like it.
        similar: Option<String>,
    },
    /// The value does not fit the type.
    Unfit {
        /// The parameter's name.
        parameter: String,
        /// What would fit.
        expected: String,
        /// What was given.
        found: String,
    },
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Missing { parameter, description } => {
                write!(out, "`{parameter}` is required and not given ({description})")
            }
            Problem::Unknown { parameter, similar: Some(similar) } => {
                write!(out, "there is no parameter `{parameter}`; did you mean `{similar}`?")
            }
            Problem::Unknown { parameter, similar: None } => {
                write!(out, "there is no parameter `{parameter}`")
            }
            Problem::Unfit { parameter, expected, found } => {
                write!(out, "`{parameter}` must be {expected}, found {found:?}")
            }
        }
    }
}

impl MetaData {
    /// Every problem of `given`, in the order of the meta-data, unknown names last.
    pub fn check(&self, given: &SortedMap<String, String>) -> Vec<Problem> {
        let mut problems = Vec::new();
        for parameter in &self.parameters {
            match given.get(&parameter.name).map(String::as_str) {
                None | Some("") if parameter.required => problems.push(Problem::Missing {
                    parameter: parameter.name.clone(),
                    description: parameter.description.clone(),
                }),
                None => {}
                Some(value) => {
                    if let Some(expected) = parameter.misfit(value) {
                        problems.push(Problem::Unfit {
                            parameter: parameter.name.clone(),
                            expected,
                            found: value.to_owned(),
                        });
                    }
                }
            }
        }
        for name in given.keys().filter(|name| self.parameter(name).is_none()) {
            problems
                .push(Problem::Unknown { parameter: name.clone(), similar: self.similar(name) });
        }
        problems
    }

    fn similar(&self, name: &str) -> Option<String> {
        let known = self.parameters.iter().map(|parameter| parameter.name.as_str());
        crm_text::nearest(name, known).map(str::to_owned)
    }
}

impl Parameter {
    /// Describes the expected value, if `value` is invalid for this parameter.
    pub fn misfit(&self, value: &str) -> Option<String> {
        if !self.values.is_empty() {
            let fits = self.values.iter().any(|allowed| allowed == value);
            return (!fits).then(|| format!("one of {}", self.values.join(", ")));
        }
        let (fits, expected) = match self.kind {
            Kind::Address => (
                parse_address(value).is_some(),
                "an address such as 192.0.2.7/24 or 2001:db8::7/64",
            ),
            Kind::Boolean => (parse_boolean(value).is_some(), "true or false"),
            Kind::Duration => {
                (crate::parse_duration(value).is_ok(), "a duration such as 200ms, 5s or 2m")
            }
            Kind::Integer => (value.parse::<i64>().is_ok(), "a whole number"),
            Kind::Path => (value.starts_with('/'), "an absolute path"),
            Kind::String => (true, ""),
        };
        (!fits).then(|| expected.to_owned())
    }
}

/// `true|yes|on|1` and `false|no|off|0`, in any case.
pub fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// `ADDRESS` or `ADDRESS/PREFIX`.
pub fn parse_address(text: &str) -> Option<(IpAddr, Option<u8>)> {
    let (address, prefix) = match text.split_once('/') {
        None => (text, None),
        Some((address, prefix)) => (address, Some(prefix)),
    };
    let written: IpAddr = address.parse().ok()?;
    // `::ffff:192.0.2.7` is how dual-stack programs print 192.0.2.7.
    let address = written.to_canonical();
    let mapped = if written == address { 0 } else { 96 };
    let longest = if address.is_ipv4() { 32 } else { 128 };
    match prefix {
        None => Some((address, None)),
        Some(prefix) if prefix.bytes().all(|byte| byte.is_ascii_digit()) => {
            let prefix = prefix.parse::<u8>().ok()?.checked_sub(mapped)?;
            (1..=longest).contains(&prefix).then_some((address, Some(prefix)))
        }
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(pairs: &[(&str, &str)]) -> SortedMap<String, String> {
        pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    fn vip() -> MetaData {
        let parameters = vec![
            Parameter::new("address", Kind::Address, "").required(),
            Parameter::new("dad", Kind::Boolean, ""),
            Parameter::new("garp_repeat", Kind::Integer, ""),
        ];
        MetaData { parameters, ..MetaData::default() }
    }

    #[test]
    fn fitting_parameters_have_no_problem() {
        let given = given(&[("address", "192.0.2.1/24"), ("dad", "yes"), ("garp_repeat", "2")]);
        assert_eq!(vip().check(&given), []);
    }

    #[test]
    fn each_kind_of_problem_is_told_apart() {
        let problems = vip().check(&given(&[("adress", "192.0.2.1"), ("dad", "perhaps")]));
        let text: Vec<String> = problems.iter().map(ToString::to_string).collect();
        assert_eq!(problems.len(), 3, "{text:?}");
        assert!(text[0].starts_with("`address` is required"), "{text:?}");
        assert_eq!(text[1], "`dad` must be true or false, found \"perhaps\"");
        assert_eq!(text[2], "there is no parameter `adress`; did you mean `address`?");
    }

    #[test]
    fn addresses() {
        assert!(parse_address("10.0.0.1").is_some());
        assert_eq!(parse_address("fe80::1/64").map(|(_, prefix)| prefix), Some(Some(64)));
        let plain = |text| parse_address(text).map(|(ip, prefix)| (ip.to_string(), prefix));
        assert_eq!(plain("::ffff:192.0.2.7"), Some(("192.0.2.7".to_owned(), None)));
        assert_eq!(plain("::ffff:192.0.2.7/120"), Some(("192.0.2.7".to_owned(), Some(24))));
        assert_eq!(plain("::ffff:192.0.2.7/64"), None);
        for bad in ["", "10.0.0.1/33", "10.0.0.1/", "10.0.0.1/+8", "10.0.0/8", "::1/129", "::1/0"] {
            assert!(parse_address(bad).is_none(), "{bad}");
        }
    }
}
