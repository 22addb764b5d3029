//! Marked secrets in every ending of `check`, of a search and of `share`.

use super::super::secrecy::{EARLY_ENDINGS, LATE_ENDINGS, assert_shows_no_secret};

#[test]
#[ignore = "needs user namespaces"]
fn no_ending_shows_a_secret() {
    EARLY_ENDINGS.iter().chain(&LATE_ENDINGS).for_each(assert_shows_no_secret);
}
