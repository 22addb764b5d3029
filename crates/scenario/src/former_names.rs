//! Converts the former names of commands and flags in a stored scenario, such as that of a kept run or of an archive.

/// Returns the command line of a step or a condition, with former command and flag names replaced by the current ones.
pub(crate) fn convert(words: &[String]) -> Vec<String> {
    let mut words = words.to_vec();
    for word in words.iter_mut().take_while(|word| *word != "--") {
        if word == "--past" || word.starts_with("--past=") {
            word.replace_range(.."--past".len(), "--run");
        }
    }
    let Some(verb) = next_positional(&words, 0) else { return words };
    if ["changes", "compare", "judge"].contains(&words[verb].as_str()) {
        words.insert(verb, "experiment".to_owned());
    }
    let Some(subcommand) = next_positional(&words, verb + 1) else { return words };
    match (words[verb].as_str(), words[subcommand].as_str()) {
        ("fault", "scenarios") => "experiment".clone_into(&mut words[verb]),
        ("experiment", "compare" | "judge") => {
            if let Some(run) = next_positional(&words, subcommand + 1) {
                words.insert(run, "--run".to_owned());
            }
        }
        _ => {}
    }
    words
}

/// Returns the index of the next positional argument. Assumes that every flag takes a value, which is true of the global flags
/// and of the flags of `compare` and `judge`.
fn next_positional(words: &[String], mut index: usize) -> Option<usize> {
    while let Some(flag) = words.get(index)?.strip_prefix('-') {
        let has_value = if flag.starts_with('-') { flag.contains('=') } else { flag.len() > 1 };
        index += if has_value { 1 } else { 2 };
    }
    Some(index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Scenario;

    fn converted(line: &str) -> String {
        convert(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).join(" ")
    }

    #[test]
    fn a_stored_step_with_a_former_name_is_read() {
        for (former, present) in [
            ("changes -1m.. -o json", "experiment changes -1m.. -o json"),
            ("-n judge changes +0s..", "-n judge experiment changes +0s.."),
            ("judge", "experiment judge"),
            ("judge runs/a-1", "experiment judge --run runs/a-1"),
            ("compare --rules ours.yaml -ojson a-1", "experiment compare --rules ours.yaml -ojson --run a-1"),
            ("experiment judge a-1", "experiment judge --run a-1"),
            ("fault scenarios two-writers", "experiment scenarios two-writers"),
            ("--past a-1 get pods", "--run a-1 get pods"),
            ("get pods --past=a-1", "get pods --run=a-1"),
        ] {
            assert_eq!(converted(former), present);
            Scenario::from_text(&format!("steps: [{{do: '{former}'}}]")).expect(former);
        }
    }

    #[test]
    fn present_names_and_the_words_of_other_programs_stay() {
        for line in ["get pod judge", "exec web-0 -- date --past", "experiment judge --history - --model set", "-n"] {
            assert_eq!(converted(line), line);
        }
    }
}
