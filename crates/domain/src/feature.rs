//! The state of a feature of a node. Agents report it as a text for people, whose first word is for programs.

/// The text of a feature that an option has left off.
pub const NOT_WANTED: &str = "off: not wanted";

/// The state of a feature, with the rest of its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature<'a> {
    /// It works. The text has details, or is empty.
    On(&'a str),
    /// An option has left it off.
    NotWanted,
    /// It does not work, for this reason.
    Off(&'a str),
    /// The text is a description, such as that of the network.
    Described(&'a str),
}

impl<'a> Feature<'a> {
    /// Parses the text that an agent has reported.
    #[must_use]
    pub fn parse(text: &'a str) -> Self {
        let rest = |word: &str| Some(text.strip_prefix(word)?.trim_start_matches([':', ' ']));
        if text == NOT_WANTED {
            Self::NotWanted
        } else if let Some(details) = rest("on") {
            Self::On(details)
        } else if let Some(reason) = rest("off") {
            Self::Off(reason)
        } else {
            Self::Described(text)
        }
    }

    /// Whether it works.
    #[must_use]
    pub const fn is_on(self) -> bool {
        matches!(self, Self::On(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_word_is_the_state() {
        for (text, expected) in [
            ("on", Feature::On("")),
            ("on: overlay", Feature::On("overlay")),
            ("off: not wanted", Feature::NotWanted),
            ("off: no cgroups", Feature::Off("no cgroups")),
            ("the machine's", Feature::Described("the machine's")),
        ] {
            assert_eq!(Feature::parse(text), expected);
        }
    }
}
