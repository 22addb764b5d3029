//! Selectors of pods by their number and their labels, such as `majority of pods with app=db`.

use std::fmt;

/// Some of the pods of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SomePods {
    pub share: Share,
    pub namespace: String,
    /// A label selector; empty for all pods.
    pub labels: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Share {
    All,
    Any(usize),
    /// The largest one.
    Minority,
    /// The smallest one.
    Majority,
}

impl SomePods {
    pub(crate) fn all(namespace: &str) -> Self {
        Self { share: Share::All, namespace: namespace.to_owned(), labels: String::new() }
    }

    /// Commas separate selectors, so `and` separates labels.
    pub(super) fn parse(text: &str, namespace: &str) -> Option<Self> {
        let (share, labels) = text.trim().split_once(" with ").unwrap_or((text, ""));
        let share = match share.split_whitespace().collect::<Vec<_>>()[..] {
            ["pods"] => Share::All,
            ["any", "pod"] => Share::Any(1),
            ["any", count, "pod" | "pods"] => Share::Any(count.parse().ok().filter(|count| *count > 0)?),
            ["minority", "of", "pods"] => Share::Minority,
            ["majority", "of", "pods"] => Share::Majority,
            _ => return None,
        };
        let labels = labels.replace(" and ", ",");
        api::selector::Selector::parse(&labels).ok()?;
        Some(Self { share, namespace: namespace.to_owned(), labels })
    }

    /// How many of `total` pods it takes.
    pub const fn count(&self, total: usize) -> usize {
        match self.share {
            Share::All => total,
            Share::Any(count) => count,
            Share::Minority => total.saturating_sub(1) / 2,
            Share::Majority => total / 2 + 1,
        }
    }
}

impl fmt::Display for SomePods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.share {
            Share::All => f.write_str("pods"),
            Share::Any(1) => f.write_str("any pod"),
            Share::Any(count) => write!(f, "any {count} pods"),
            Share::Minority => f.write_str("minority of pods"),
            Share::Majority => f.write_str("majority of pods"),
        }?;
        if self.labels.is_empty() { Ok(()) } else { write!(f, " with {}", self.labels.replace(',', " and ")) }
    }
}
