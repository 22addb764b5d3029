//! `man`: writes the manual pages.

use std::path::PathBuf;

use clap::Args;
use console::error::CliError;

use crate::help;

/// The flags of `man`.
#[derive(Debug, Args)]
pub(crate) struct Man {
    /// Directory for the pages, such as ~/.local/share/man/man1; created if it is missing.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// Writes a page for the program, and one for each verb.
pub(crate) fn run(args: &Man) -> Result<(), CliError> {
    let written = std::fs::create_dir_all(&args.directory)
        .and_then(|()| clap_mangen::generate_to(help::command(), &args.directory));
    written.map_err(|error| {
        CliError::refused(format!("cannot write the manual pages to {}: {error}", args.directory.display()))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Command;

    use super::*;

    /// The file names of the pages of a command and of all that are below it.
    fn expected(command: &Command, path: &str, names: &mut BTreeSet<String>) {
        names.insert(format!("{path}.1"));
        for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            expected(verb, &format!("{path}-{}", verb.get_name()), names);
        }
    }

    #[test]
    fn every_verb_has_a_manual_page_that_the_first_page_names() {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let directory = parent.path().join("man/man1");
        run(&Man { directory: directory.clone() }).expect("the pages can be written");

        let files = std::fs::read_dir(&directory).expect("the directory was created");
        let names = files.map(|entry| entry.expect("it can be listed").file_name().to_string_lossy().into_owned());
        let command = help::command();
        let mut expected_names = BTreeSet::new();
        expected(&command, "holdfast", &mut expected_names);
        assert_eq!(names.collect::<BTreeSet<_>>(), expected_names);

        let first = std::fs::read_to_string(directory.join("holdfast.1")).expect("the page is text");
        for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            // A hyphen is written as `\-`.
            let page = format!("holdfast-{}(1)", verb.get_name()).replace('-', "\\-");
            assert!(first.contains(&page), "holdfast.1 does not name {page}");
        }
    }
}
