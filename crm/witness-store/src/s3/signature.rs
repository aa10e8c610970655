//! AWS Signature Version 4 for a request without a query. The crates that offer it bring a second library of cryptography.

use super::credentials::Credentials;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use ring::{digest, hmac};
use zeroize::Zeroizing;

pub(super) struct Request<'a> {
    pub(super) method: &'a str,
    /// As [`canonical_path`] returns it.
    pub(super) path: &'a str,
    /// Sorted by their names, which are in lower case.
    pub(super) headers: &'a [(&'a str, &'a str)],
    pub(super) body_hash: &'a str,
}

impl Request<'_> {
    /// The value of the header `Authorization`. `time` is that of the header `x-amz-date`.
    pub(super) fn authorization(
        &self,
        credentials: &Credentials,
        region: &str,
        time: &str,
    ) -> String {
        let Request { method, path, headers, body_hash } = self;
        let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let lines: String =
            headers.iter().flat_map(|(name, value)| [*name, ":", *value, "\n"]).collect();
        let canonical = format!("{method}\n{path}\n\n{lines}\n{names}\n{body_hash}");
        let date = time.split('T').next().unwrap_or_default();
        let scope = [date, region, "s3", "aws4_request"];
        let scope_text = scope.join("/");
        let text =
            format!("AWS4-HMAC-SHA256\n{time}\n{scope_text}\n{}", sha256_hex(canonical.as_bytes()));
        // Each result is the key of the next step, and the last one is the signature.
        let mut key = Zeroizing::new([b"AWS4", credentials.secret.as_bytes()].concat());
        for part in scope.into_iter().chain([text.as_str()]) {
            let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes());
            key = tag.as_ref().to_vec().into();
        }
        format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope_text}, SignedHeaders={names}, Signature={}",
            credentials.key_id,
            hex(&key)
        )
    }
}

/// The path of a URL with all but the unreserved characters escaped, exactly once.
pub(super) fn canonical_path(path: &str) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
    percent_encode(&Vec::from_iter(percent_decode_str(path)), ESCAPED).to_string()
}

pub(super) fn sha256_hex(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example "PUT Object" of Amazon's API reference, with its made-up credentials.
    #[test]
    fn signs_as_the_example_in_the_specification() {
        let credentials = Credentials {
            key_id: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned().into(),
            token: None,
        };
        let (time, body_hash) = ("20130524T000000Z", &sha256_hex(b"Welcome to Amazon S3."));
        let headers = &[
            ("date", "Fri, 24 May 2013 00:00:00 GMT"),
            ("host", "examplebucket.s3.amazonaws.com"),
            ("x-amz-content-sha256", body_hash.as_str()),
            ("x-amz-date", time),
            ("x-amz-storage-class", "REDUCED_REDUNDANCY"),
        ];
        for path in ["/test$file.text", "/test%24file%2etext"] {
            let request =
                Request { method: "PUT", path: &canonical_path(path), headers, body_hash };
            assert_eq!(
                request.authorization(&credentials, "us-east-1", time),
                "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, \
                 SignedHeaders=date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class, \
                 Signature=98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"
            );
        }
    }
}
