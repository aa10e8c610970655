//! The credentials file of a bucket, in the format of `~/.aws/credentials`.

use crate::{Failure, files};
use std::path::Path;
use zeroize::Zeroizing;

pub(super) struct Credentials {
    pub(super) key_id: String,
    pub(super) secret: Zeroizing<String>,
    /// Temporary credentials have one.
    pub(super) token: Option<Zeroizing<String>>,
}

impl Credentials {
    pub(super) fn read(path: &Path) -> Result<Credentials, Failure> {
        Credentials::parse(&files::read_text(path)?).ok_or_else(|| {
            let problem = "must have the lines `aws_access_key_id = ID` and `aws_secret_access_key = SECRET`, \
                           in the profile [default] if it has several";
            files::unusable(path, problem)
        })
    }

    /// Names may be in upper case, so that a file of environment variables can be used too.
    fn parse(text: &str) -> Option<Credentials> {
        let lines = || text.lines().map(str::trim);
        let has_several_profiles = lines().filter(|line| line.starts_with('[')).count() > 1;
        let value = |wanted: &str| {
            let profile = lines().skip_while(|line| has_several_profiles && *line != "[default]");
            let profile = profile.skip(usize::from(has_several_profiles));
            let profile =
                profile.take_while(|line| !(has_several_profiles && line.starts_with('[')));
            let mut settings = profile.filter_map(|line| line.split_once('='));
            let (_, value) = settings.find(|(name, _)| {
                name.trim_start_matches("export ").trim().eq_ignore_ascii_case(wanted)
            })?;
            Some(value.trim().trim_matches(['"', '\'']).to_owned()).filter(|it| !it.is_empty())
        };
        Some(Credentials {
            key_id: value("aws_access_key_id")?,
            secret: value("aws_secret_access_key")?.into(),
            token: value("aws_session_token").map(Zeroizing::new),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Option<String> {
        let Credentials { key_id, secret, token } = Credentials::parse(text)?;
        Some(format!("{key_id} {} {}", *secret, *token.unwrap_or_default()))
    }

    #[test]
    fn reads_the_default_profile_or_the_only_one() {
        let own =
            "aws_access_key_id = ID\r\n# aws_session_token = no\naws_secret_access_key=a/b=\n";
        let other = "[other]\naws_access_key_id=X\naws_secret_access_key=Y\naws_session_token=Z\n";
        for text in
            [own.to_owned(), format!("[crm]\n{own}"), format!("{other}[default]\n{own}{other}")]
        {
            assert_eq!(parsed(&text).as_deref(), Some("ID a/b= "), "{text}");
        }
        let variables =
            "export AWS_ACCESS_KEY_ID=\"ID\"\nAWS_SECRET_ACCESS_KEY=s\nAWS_SESSION_TOKEN=t";
        assert_eq!(parsed(variables).as_deref(), Some("ID s t"));
        assert_eq!(parsed(&format!("{other}[crm]\n{own}")), None);
        assert_eq!(parsed("aws_access_key_id = ID\naws_secret_access_key =\n"), None);
    }
}
