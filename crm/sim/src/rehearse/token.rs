//! The name of one run: `dies:alpha+cut:alpha:beta@7.3fa2c1`, which is its faults, its seed and a
//! digest of the configuration. Where the devices were measured, their time follows: `.270ms`.

use super::{Case, Subject, single_faults};
use crm_core::types::time::Span;
use std::fmt;

/// What `crm replay` takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    names: String,
    pub seed: u64,
    /// Of the configuration that it was found with.
    pub digest: u32,
    /// See [`Subject::devices_act`].
    pub devices_act: Option<Span>,
}

impl Token {
    #[must_use]
    pub fn of(case: &Case, subject: &Subject) -> Token {
        let Subject { digest, devices_act, .. } = *subject;
        Token { names: case.names(subject), seed: case.seed, digest, devices_act }
    }

    /// Reads a token.
    ///
    /// # Errors
    /// What a token looks like.
    pub fn parse(text: &str) -> Result<Token, String> {
        let shape = || {
            format!(
                "`{text}` is not a token; expected FAULT[+FAULT]@SEED.DIGEST, as `crm verify` prints it"
            )
        };
        let (names, rest) = text.trim().rsplit_once('@').ok_or_else(shape)?;
        let (seed, digest) = rest.split_once('.').ok_or_else(shape)?;
        let seed = seed.parse().map_err(|_| shape())?;
        let (digest, devices_act) = match digest.split_once('.') {
            Some((digest, act)) => {
                let millis = act.strip_suffix("ms").and_then(|ms| ms.parse::<u32>().ok());
                (digest, Some(Span::millis(millis.ok_or_else(shape)?.into())))
            }
            None => (digest, None),
        };
        let digest = u32::from_str_radix(digest, 16).map_err(|_| shape())?;
        if names.is_empty() {
            return Err(shape());
        }
        Ok(Token { names: names.to_owned(), seed, digest, devices_act })
    }

    /// The run that it names.
    ///
    /// # Errors
    /// A fault that this configuration cannot meet.
    pub fn case(&self, subject: &Subject) -> Result<Case, String> {
        let known = single_faults::single(subject);
        let faults = self
            .names
            .split('+')
            .map(|name| {
                let found = known.iter().find(|fault| fault.id(&subject.cluster) == name);
                found.cloned().ok_or_else(|| {
                    format!("this configuration has no fault `{name}`; is it the file that was verified?")
                })
            })
            .collect::<Result<Vec<_>, String>>()?;
        if faults.len() > 2 {
            return Err(format!("expected one fault or two, found {}", faults.len()));
        }
        Ok(Case { faults, seed: self.seed })
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}.{:06x}", self.names, self.seed, self.digest)?;
        self.devices_act.map_or(Ok(()), |act| write!(f, ".{}ms", act.as_millis()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_round_trips() {
        let subject = Subject::new(&crate::layouts::samples::TRIO.text()).unwrap();
        let faults = single_faults::single(&subject);
        for fault in &faults {
            let case = Case { faults: vec![fault.clone(), faults[0].clone()], seed: 9 };
            let token = Token::of(&case, &subject);
            let again = Token::parse(&token.to_string()).unwrap();
            assert_eq!(again, token);
            assert_eq!(again.case(&subject), Ok(case));
        }
    }

    #[test]
    fn invalid_token_is_refused() {
        let subject = Subject::new(&crate::layouts::samples::PAIR.text()).unwrap();
        for text in [
            "",
            "x",
            "dies:alpha",
            "dies:alpha@",
            "dies:alpha@1",
            "@1.a",
            "dies:alpha@x.1",
            "dies:alpha@1.a.5",
            "dies:alpha@1.a.99999999999ms",
        ] {
            let error = Token::parse(text).unwrap_err();
            assert!(error.contains("expected FAULT"), "{error}");
        }
        let other = Token::parse("dies:zeta@1.a").unwrap();
        assert!(other.case(&subject).unwrap_err().contains("`dies:zeta`"));
    }
}
