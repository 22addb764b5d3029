//! The header `WWW-Authenticate`, by which a registry says how to log in.

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Challenge {
    Basic,
    Bearer(Issuer),
}

/// The place from which a token must be fetched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Issuer {
    pub(crate) realm: String,
    pub(crate) service: Option<String>,
    pub(crate) scope: Option<String>,
}

impl Challenge {
    /// The best challenge that these values of the header offer.
    pub(crate) fn parse<'a>(headers: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut schemes: Vec<(String, Vec<(String, String)>)> = Vec::new();
        for item in headers.flat_map(items) {
            // The first parameter of a challenge follows its scheme without a comma.
            let (before, value) = item.split_once('=').map_or((item, None), |(before, value)| (before, Some(value)));
            let mut words: Vec<String> = before.split_whitespace().map(str::to_ascii_lowercase).collect();
            let parameter = value.and_then(|value| Some((words.pop()?, unquoted(value.trim()))));
            schemes.extend(words.into_iter().map(|scheme| (scheme, Vec::new())));
            if let Some((_, parameters)) = schemes.last_mut() {
                parameters.extend(parameter);
            }
        }
        let parameters_of =
            |wanted: &str| schemes.iter().find(|(scheme, _)| scheme == wanted).map(|(_, parameters)| parameters);
        let bearer = parameters_of("bearer").and_then(|parameters| {
            let value =
                |wanted: &str| parameters.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.clone());
            Some(Self::Bearer(Issuer { realm: value("realm")?, service: value("service"), scope: value("scope") }))
        });
        bearer.or_else(|| parameters_of("basic").map(|_| Self::Basic))
    }
}

/// Splits at the commas outside of quotes.
fn items(header: &str) -> impl Iterator<Item = &str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    header.split(move |letter| {
        let was_escaped = std::mem::replace(&mut is_escaped, false);
        match letter {
            _ if was_escaped => {}
            '\\' => is_escaped = is_quoted,
            '"' => is_quoted = !is_quoted,
            _ => {}
        }
        letter == ',' && !is_quoted
    })
}

fn unquoted(value: &str) -> String {
    let Some(inner) = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else { return value.to_owned() };
    let mut letters = inner.chars();
    std::iter::from_fn(|| letters.next().and_then(|letter| if letter == '\\' { letters.next() } else { Some(letter) }))
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bearer(realm: &str, service: Option<&str>, scope: Option<&str>) -> Option<Challenge> {
        Some(Challenge::Bearer(Issuer {
            realm: realm.into(),
            service: service.map(Into::into),
            scope: scope.map(Into::into),
        }))
    }

    #[test]
    fn a_token_is_preferred_to_a_password() {
        for (headers, expected) in [
            (
                &[r#"Bearer realm="https://a/t?x=1",service="r",scope="repository:db:pull,push""#][..],
                bearer("https://a/t?x=1", Some("r"), Some("repository:db:pull,push")),
            ),
            (&[r#"Basic realm="b", BEARER Realm = "t", service=r"#], bearer("t", Some("r"), None)),
            (&[r#"Basic realm="b""#, r#"Bearer realm="t""#], bearer("t", None, None)),
            (&["Basic"], Some(Challenge::Basic)),
            (&[r#"Bearer service="r""#, "Negotiate"], None),
            (&[], None),
        ] {
            assert_eq!(Challenge::parse(headers.iter().copied()), expected, "{headers:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(500) })]

        #[test]
        fn a_quoted_value_may_have_any_text(realm in "[a\",=\\\\ é]{0,10}", rest in "[a\",=\\\\ é]{0,10}") {
            let header = format!("Bearer realm=\"{}\",{rest}", realm.replace('\\', "\\\\").replace('"', "\\\""));
            prop_assert_eq!(Challenge::parse([header.as_str()].into_iter()), bearer(&realm, None, None));
        }
    }
}
