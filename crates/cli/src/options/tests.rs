use clap::{CommandFactory as _, Parser, Subcommand};

use super::*;
use crate::commands::agent::Agent;
use crate::commands::server::Server;
use crate::globals::Globals;

/// The part of the command line that has options from other sources.
#[derive(Debug, Parser)]
#[command(name = "holdfast")]
struct Cli {
    #[command(flatten)]
    globals: Globals,
    #[command(subcommand)]
    daemon: Daemon,
}

#[derive(Debug, Subcommand)]
enum Daemon {
    Server(Box<Server>),
    Agent(Box<Agent>),
}

/// `FILE` stands for the path of a file with this text.
fn gather(line: &str, variables: &[(&str, &str)], text: &str) -> Options {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let path = file.path().to_str().unwrap();
    let word = |word: &str| OsString::from(word.replace("FILE", path));
    let arguments: Vec<OsString> = ["holdfast"].into_iter().chain(line.split(' ')).map(word).collect();
    let mut options =
        Options::gather(Cli::command, &arguments, variables.iter().map(|(name, value)| (name.into(), word(value))));
    options.mistakes.iter_mut().for_each(|mistake| *mistake = mistake.replace(path, "FILE"));
    options
}

fn added(line: &str, variables: &[(&str, &str)], text: &str) -> String {
    gather(line, variables, text).added_arguments().unwrap().join(OsStr::new(" ")).into_string().unwrap()
}

#[test]
fn the_command_line_goes_before_variables_and_those_before_the_file() {
    let text = "name: file\nlease: 3s\ngrace: 3s\ntrust-user: [1, 2]\nrequire-tokens: true\ntoken-file: t\n";
    assert_eq!(
        added("server --config FILE", &[], text),
        "--grace=3s --lease=3s --name=file --require-tokens --token-file=t --trust-user=1 --trust-user=2"
    );
    let variables = [
        ("HOLDFAST_SERVER_NAME", "variable"),
        ("HOLDFAST_SERVER_LEASE", "4s"),
        ("HOLDFAST_SERVER_GRACE", ""),
        ("HOLDFAST_SERVER_TRUST_USER", "3,4"),
        ("HOLDFAST_SERVER_REQUIRE_TOKENS", "false"),
        ("HOLDFAST_SERVER_SERVICE_HOST", "10.0.0.1"),
        ("HOLDFAST_AGENT_HEARTBEAT", "9s"),
    ];
    assert_eq!(
        added("--token-file agent -n x server --name line --config=FILE", &variables, text),
        "--grace=3s --lease=4s --trust-user=3 --trust-user=4"
    );
    assert!(added("agent", &[("HOLDFAST_AGENT_CONFIG", "FILE")], "label: a=b").ends_with(" --label=a=b"));
    for line in ["get pod server", "help server", "server --help"] {
        assert_eq!(added(line, &variables, text), "", "{line}");
    }
}

#[test]
fn values_stay_as_they_are_written() {
    for value in
        ["0123", "1e5", "1e999", "0x10", "1.10", "off", "no", "-x", "123456789012345678901234567890123456789012"]
    {
        assert_eq!(added("agent --config FILE", &[], &format!("boot-id: {value}")), format!("--boot-id={value}"));
    }
    for text in ["", "# nothing\n", "---\n", "label: []"] {
        assert_eq!(added("agent --config FILE", &[], text), "");
    }
}

#[test]
fn a_file_is_read_as_a_manifest_is() {
    assert_eq!(added("agent --config FILE", &[], "\u{feff}name: north\r\n"), "--name=north");
    assert_eq!(added("agent --config FILE", &[], "stand-in: True"), "--stand-in");
    let mistakes = gather("agent --config FILE", &[], "name:\u{a0}north\nstand-in: true").mistakes;
    assert!(mistakes[0].starts_with("FILE:1: ") && mistakes[0].contains("no-break space"), "{mistakes:?}");
}

#[test]
fn mistakes_are_refused_with_place_and_reason() {
    let table = [
        ("data_dir: x", "FILE:2: unknown option \"data_dir\" of holdfast agent; did you mean data-dir?"),
        ("heartbeat: soon", "FILE:2: invalid value \"soon\" for heartbeat: invalid duration"),
        ("runtime: vm", "FILE:2: invalid value \"vm\" for runtime: expected auto or sandbox or process"),
        ("label:\n- a=b\n- c", "FILE:4: invalid value \"c\" for label: expected KEY=VALUE"),
        ("label: {a: b}", "FILE:2: label takes a list"),
        ("images: [a]", "FILE:2: images takes a single value"),
        ("images:", "FILE:2: images has no value"),
        ("name: again", "FILE:2: name is given twice"),
        ("config: other", "FILE:2: a file of options cannot"),
        ("a: b: c", "FILE:2: expected lines"),
        ("---", "FILE:"),
    ];
    for (text, expected) in table {
        let options = gather("agent --config FILE", &[], &format!("name: n1\n{text}\nlog-format: json\n"));
        let error = options.added_arguments().unwrap_err();
        assert!(error.message.starts_with(expected), "{text}: {error}");
        assert_eq!(options.log_format(), LogFormat::Json, "{text}");
    }
    let variables = [("HOLDFAST_SERVER_LISEN", "x"), ("HOLDFAST_SERVER_REQUIRE_TOKENS", "maybe")];
    assert_eq!(
        gather("server --config FILE", &variables, &"#".repeat(2 << 20)).mistakes,
        [
            "unknown variable HOLDFAST_SERVER_LISEN; did you mean HOLDFAST_SERVER_LISTEN?",
            "variable HOLDFAST_SERVER_REQUIRE_TOKENS: invalid value \"maybe\" for require-tokens: expected true or false",
            "cannot read options from FILE: the file is larger than 1 MiB",
        ]
    );
}

#[test]
fn a_conflict_names_the_source_of_the_flag_that_was_not_typed() {
    let options = gather("agent --simulated=1", &[("HOLDFAST_AGENT_IMAGES", "x")], "");
    let line = ["holdfast", "agent", "--simulated=1"].map(OsString::from);
    let error = Cli::try_parse_from(line.into_iter().chain(options.added_arguments().unwrap())).unwrap_err();
    assert_eq!(options.places_in(&error.to_string()), ["--images comes from variable HOLDFAST_AGENT_IMAGES"]);
}

#[test]
fn the_format_of_the_log_is_found_behind_a_mistake() {
    for line in ["server --wrong x --log-format json", "agent --name --log-format=json"] {
        assert_eq!(gather(line, &[], "").log_format(), LogFormat::Json, "{line}");
    }
}
