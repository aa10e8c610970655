//! The login in a URL. `ureq` would send it without decoding `%40` and the like.

use base64ct::{Base64, Encoding};
use ureq::RequestBuilder;
use ureq::http::Uri;

/// The value of the header for basic authentication.
pub(crate) fn basic(url: &Uri) -> Option<String> {
    let (login, _) = url.authority()?.as_str().rsplit_once('@')?;
    let mut bytes = Vec::from_iter(percent_encoding::percent_decode_str(login));
    bytes.extend((!login.contains(':')).then_some(b':'));
    Some(format!("Basic {}", Base64::encode_string(&bytes)))
}

/// Adds the login of the request's URL, unless the request has that header already.
pub(crate) fn add<Body>(request: RequestBuilder<Body>) -> RequestBuilder<Body> {
    let is_set = request.headers_ref().is_some_and(|all| all.contains_key("authorization"));
    match request.uri_ref().and_then(basic) {
        Some(value) if !is_set => request.header("Authorization", value),
        _ => request,
    }
}
