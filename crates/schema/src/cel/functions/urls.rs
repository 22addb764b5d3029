//! The functions of URLs. They return the parts as they are written: the library `url` would drop a default port, and refuse a path.

use super::Argument::{self, Text};
use super::{Boxed, Opaque, boolean, failure, list, string};
use crate::cel::{Outcome, cost};
use crate::custom::format::is_uri;
use cel::common::types::{CelMap, CelMapKey};
use percent_encoding::{percent_decode_str, percent_encode_byte};
use std::collections::HashMap;

pub(super) fn call(name: &str, arguments: &[Argument<'_, '_>]) -> Outcome<Option<Boxed<'static>>> {
    match (name, arguments) {
        ("url" | "isURL", [Text(text)]) => {
            cost::spend(2 * text.len())?;
            match (name, is_uri(text)) {
                ("url", true) => Ok(Some(Box::new(Opaque::Url((*text).to_owned())))),
                ("url", false) => Err(failure(name, "expected an absolute URL or an absolute path")),
                (_, is_valid) => Ok(Some(boolean(is_valid))),
            }
        }
        (_, [Argument::Opaque(Opaque::Url(url))]) => {
            cost::spend(url.len() * if name == ".getQuery" { cost::ELEMENT } else { 1 })?;
            Ok(part(name, url))
        }
        _ => Ok(None),
    }
}

fn part(name: &str, url: &str) -> Option<Boxed<'static>> {
    let url = url.split('#').next()?;
    let (url, query) = url.split_once('?').unwrap_or((url, ""));
    let (scheme, rest) = url.split_once(':').filter(|(scheme, _)| !scheme.starts_with('/')).unwrap_or(("", url));
    let (authority, path) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None if rest.starts_with('/') => ("", rest),
        None => ("", ""),
    };
    let host = authority.rsplit('@').next()?;
    let (host_name, port) = host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unwrap_or((host, ""));
    Some(match name {
        ".getScheme" => string(scheme.to_ascii_lowercase()),
        ".getHost" => string(host),
        ".getHostname" => string(host_name.trim_matches(['[', ']'])),
        ".getPort" => string(port),
        ".getEscapedPath" => string(escape(path)),
        ".getQuery" => parameters(query),
        _ => return None,
    })
}

/// A path that is properly escaped stays as it is. Any other one is decoded and escaped anew.
fn escape(path: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@".contains(&byte);
    if path.bytes().all(|byte| is_plain(byte) || b"!'()*[]%".contains(&byte)) {
        return path.to_owned();
    }
    let mut escaped = String::new();
    for byte in percent_decode_str(path) {
        if is_plain(byte) {
            escaped.push(byte.into());
        } else {
            escaped.push_str(percent_encode_byte(byte));
        }
    }
    escaped
}

fn parameters(query: &str) -> Boxed<'static> {
    let mut by_name: HashMap<CelMapKey<'_>, Vec<_>> = HashMap::new();
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        by_name.entry(name.into_owned().into()).or_default().push(string(value));
    }
    Box::new(CelMap::from(by_name.into_iter().map(|(name, values)| (name, list(values))).collect::<HashMap<_, _>>()))
}
