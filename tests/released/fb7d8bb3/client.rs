//! A program that uses every public item that `holdfast-client` has gained between the commits 7922c12 and fb7d8bb3. Users have
//! programs like this one, so it must compile and run with every later version. Do not edit it.

use holdfast_client::reason;

/// The reasons after which a change must not be sent again.
pub(crate) fn run() {
    for (reason, word, code) in [
        (reason::REQUEST_EXPIRED, "RequestExpired", "FailedPrecondition"),
        (reason::OUTCOME_FORGOTTEN, "OutcomeForgotten", "Internal"),
    ] {
        assert_eq!(reason, word);
        assert_eq!(format!("{:?}", reason::code(reason)), code);
        assert!(reason::ALL.contains(&(reason, reason::code(reason))));
    }
}
