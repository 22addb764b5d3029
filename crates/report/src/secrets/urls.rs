//! Recognises the credentials in the URL of a download, such as that of a values file or a chart.

use super::passwords::is_searchable;

const SCHEMES: [&str; 3] = ["http://", "https://", "oci://"];
/// Query parameters that only select a file. Any other parameter may be a token or a signature.
const HARMLESS_PARAMETERS: [&str; 12] =
    ["ref", "at", "branch", "tag", "version", "api-version", "path", "raw", "inline", "download", "format", "timeout"];
/// A user name of this length is a token, even if the URL also has a password.
const TOKEN_CHARS_MIN: usize = 16;

/// Returns the tokens in the user part and the query of each URL in a comma-separated list.
pub(super) fn tokens_in_urls(list: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for url in list.split(',').filter_map(|url| SCHEMES.iter().find_map(|scheme| url.strip_prefix(scheme))) {
        let authority = url.split(['/', '?']).next().unwrap_or_default();
        if let Some((login, _)) = authority.rsplit_once('@') {
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            if ["", "x-oauth-basic"].contains(&password) || user.len() >= TOKEN_CHARS_MIN {
                found.push(user);
            }
        }
        for parameter in url.split_once('?').into_iter().flat_map(|(_, query)| query.split(['&', '#'])) {
            match parameter.split_once('=') {
                Some((name, _)) if HARMLESS_PARAMETERS.contains(&name) => {}
                Some((name, value)) if is_credential(name) => found.push(value),
                None if HARMLESS_PARAMETERS.contains(&parameter) => {}
                // Keep the whole parameter, because its value alone could match an ordinary word in the scenario.
                Some(_) | None => found.push(parameter),
            }
        }
    }
    found.retain(|token| is_searchable(token));
    found
}

fn is_credential(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    super::names::is_credential_key(&name) || ["sig", "signature", "auth", "jwt"].iter().any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_keeps_only_the_parts_that_choose_its_file() {
        for (url, expected) in [
            ("https://sesame@host/values.yaml", &["sesame"][..]),
            ("a.yaml,https://sesame:x-oauth-basic@host/b.yaml", &["sesame"]),
            ("https://host/raw?ref=main&private_token=sesame&t=barley&millet", &["sesame", "t=barley", "millet"]),
            ("https://host/a?X-Amz-SignedHeaders=host&X-Amz-Signature=0a1b", &["X-Amz-SignedHeaders=host", "0a1b"]),
            ("oci://host/db@sha256:0a1b", &[]),
            ("https://anne:word@host/a?raw", &[]),
        ] {
            assert_eq!(tokens_in_urls(url), expected, "{url}");
        }
    }
}
