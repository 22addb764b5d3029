//! The digests by which registries name manifests and blobs.

use std::fmt;
use std::str::FromStr;

use ring::digest::{Context, SHA256};

const PREFIX: &str = "sha256:";

/// A SHA-256. Its digits are safe as the name of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Digest(String);

impl Digest {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let mut hasher = Context::new(&SHA256);
        hasher.update(bytes);
        hasher.into()
    }

    pub(crate) fn are_digits(text: &str) -> bool {
        text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
    }

    pub(crate) fn digits(&self) -> &str {
        &self.0
    }
}

impl From<Context> for Digest {
    fn from(hasher: Context) -> Self {
        Self(data_encoding::HEXLOWER.encode(hasher.finish().as_ref()))
    }
}

impl FromStr for Digest {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.strip_prefix(PREFIX).filter(|digits| Self::are_digits(digits)) {
            Some(digits) => Ok(Self(digits.to_owned())),
            None => Err(format!(
                "invalid digest {:?}: expected {PREFIX} and 64 hexadecimal digits",
                crate::error::excerpt(text)
            )),
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.0)
    }
}
