//! The names of images. One image can be written in several ways: `redis`, `redis:latest`, `docker.io/library/redis`.

/// The short form of a name, with its tag. A name with a digest has no tag, because the digest decides.
#[must_use]
pub fn canonical_name(written: &str) -> String {
    let name = ["docker.io/", "index.docker.io/"]
        .iter()
        .find_map(|registry| written.strip_prefix(registry))
        .unwrap_or(written);
    let name = name.strip_prefix("library/").unwrap_or(name);
    let (name, digest) = name.split_once('@').map_or((name, None), |(name, digest)| (name, Some(digest)));
    // A colon before the last slash belongs to the port of a registry.
    let (repository, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, "latest"));
    digest.map_or_else(|| format!("{repository}:{tag}"), |digest| format!("{repository}@{digest}"))
}

/// The repository of a canonical name, and whether a tag follows it or a digest.
pub(crate) fn repository(name: &str) -> (&str, bool) {
    match name.split_once('@') {
        Some((repository, _)) => (repository, false),
        None => (name.rsplit_once(':').map_or(name, |(repository, _)| repository), true),
    }
}

/// Whether a text can be the name of an image.
pub(crate) fn is_name(text: &str) -> bool {
    (1..=512).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_name_have_one_form() {
        for (written, expected) in [
            ("redis", "redis:latest"),
            ("docker.io/library/redis:7", "redis:7"),
            ("index.docker.io/bitnami/redis", "bitnami/redis:latest"),
            ("localhost:5000/db", "localhost:5000/db:latest"),
            ("db.example.com/db:1@sha256:ab", "db.example.com/db@sha256:ab"),
        ] {
            assert_eq!(canonical_name(written), expected);
            assert_eq!(canonical_name(expected), expected);
        }
    }
}
