//! Hints for verbs and flags of kubectl and kind that Holdfast does not have: they name the replacement.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Verbs of kubectl and kind that Holdfast does not have.
const VERBS: &[(&str, &str)] = &[
    ("api-resources", "holdfast get --help lists the kinds"),
    ("auth", "holdfast token list shows the roles of all tokens"),
    ("autoscale", "holdfast scale sts/NAME --replicas=COUNT"),
    ("cluster-info", "holdfast status"),
    (
        "config",
        "holdfast clusters lists the local clusters; --cluster DIR or HOLDFAST_CLUSTER chooses one; for kubectl: holdfast kubeconfig",
    ),
    ("cluster", "holdfast up starts a local cluster, and holdfast down --purge removes it"),
    ("debug", "holdfast exec -it POD -- sh"),
    ("explain", "proto/holdfast/v1/objects.proto explains each field"),
    ("expose", "holdfast apply -f FILE, with a Service in it"),
    ("load", "docker save IMAGE | holdfast image load -"),
    ("replace", "holdfast apply -f FILE"),
    ("taint", "set the taints of a node with holdfast agent --taint"),
    ("top", "holdfast describe pvc NAME shows the used space of a volume"),
    ("version", "holdfast --version"),
];

/// Flags of kubectl and kind that Holdfast does not have.
const FLAGS: &[(&str, &str)] = &[
    ("--context", "choose the cluster with holdfast --cluster DIR or the variable HOLDFAST_CLUSTER"),
    ("--kubeconfig", "choose the cluster with holdfast --cluster DIR or the variable HOLDFAST_CLUSTER"),
];

/// The hint for a refused command line, if it has a verb or a flag of kubectl or kind.
pub(crate) fn hint(refused: &clap::Error) -> Option<&'static str> {
    let given = |kind| match refused.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let find = |table: &[(&str, &'static str)], word: &str| {
        // The error names a flag together with its value.
        let word = word.split(['=', ' ']).next().unwrap_or(word);
        table.iter().find(|(known, _)| *known == word).map(|(_, hint)| *hint)
    };
    let verb = given(ContextKind::InvalidSubcommand).and_then(|verb| find(VERBS, verb));
    let unknown = given(ContextKind::InvalidArg).filter(|_| refused.kind() == ErrorKind::UnknownArgument);
    verb.or_else(|| unknown.and_then(|flag| find(FLAGS, flag)))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn no_habit_is_a_verb_or_a_flag_here() {
        for (verb, expected) in VERBS {
            let refused = Cli::try_parse_from(["holdfast", verb]).unwrap_err();
            assert_eq!(hint(&refused), Some(*expected), "{verb}");
        }
        for (flag, expected) in FLAGS {
            let refused = Cli::try_parse_from(["holdfast", "apply", flag, "x"]).unwrap_err();
            assert_eq!(hint(&refused), Some(*expected), "{flag}");
        }
    }
}
