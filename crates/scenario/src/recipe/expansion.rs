//! Detects variables in a command that would not be expanded, such as `'$VALUE'` in single quotes. Such a command would write the
//! literal text, and the database would be blamed for the lost write.
//!
//! This is a heuristic and not a shell parser: in doubt, the command is accepted.

use crate::Error;
use crate::words::Words;

/// Programs that expand the variables in a string passed to them.
const EXPANDERS: [&str; 16] = [
    "sh", "ash", "bash", "dash", "ksh", "mksh", "zsh", "SHELL", "eval", "envsubst", "flock", "runuser", "script", "su",
    "sudo", "trap",
];

/// The ways in which a command names a variable.
#[derive(Debug, Default)]
struct Uses {
    /// `$NAME` or `${NAME}`, where a shell expands it.
    is_expanded: bool,
    /// `$NAME` or `${NAME}` in single quotes, or after a backslash.
    is_quoted: bool,
    /// `$(NAME)`.
    is_in_parentheses: bool,
    /// `NAME` alone. The command may define a variable of its own with this name.
    is_bare: bool,
}

/// Refuses a command that names this variable in a form which would not expand.
pub fn check_expands(command: &Words, name: &str) -> Result<(), Error> {
    let text = command.texts().join(" ");
    let uses = Uses::find(&text, name);
    if let Words::List(_) = command {
        let has_shell_form = (uses.is_expanded || uses.is_quoted) && !uses.is_bare;
        if has_shell_form {
            return Err(format!("${name} does not expand in a list, which has no shell: write $({name})").into());
        }
        if !uses.is_in_parentheses {
            return Err(format!("expected $({name}) in the list").into());
        }
        return Ok(());
    }
    if uses.is_in_parentheses {
        return Err(format!("a shell would run $({name}) as a command: write ${name}").into());
    }
    // In a here-document, quotes are ordinary characters.
    let may_expand = uses.is_bare || text.contains("<<") || has_expander(&text);
    if uses.is_quoted && !may_expand {
        return Err(format!("${name} does not expand in single quotes or after a backslash: use double quotes").into());
    }
    Ok(())
}

/// Returns whether a command needs a variable that it does not define.
pub(super) fn needs(command: &Words, name: &str) -> bool {
    let uses = Uses::find(&command.texts().join(" "), name);
    (uses.is_expanded || uses.is_in_parentheses) && !uses.is_bare
}

fn has_expander(line: &str) -> bool {
    line.split(|char| !is_in_name(char) && !".-".contains(char)).any(|word| EXPANDERS.contains(&word))
}

fn is_in_name(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '_'
}

impl Uses {
    fn find(line: &str, name: &str) -> Self {
        let mut uses = Self::default();
        for (start, _) in line.match_indices(name) {
            let before = &line[..start];
            let after = &line[start + name.len()..];
            if before.ends_with(is_in_name) || after.starts_with(is_in_name) {
                continue;
            }
            match before.strip_suffix('$').or_else(|| before.strip_suffix("${")).map(context_after) {
                Some(Context::Expanding) => uses.is_expanded = true,
                Some(Context::Literal) => uses.is_quoted = true,
                Some(Context::Comment) => {}
                None if before.ends_with("$(") && after.starts_with(')') => uses.is_in_parentheses = true,
                None => uses.is_bare = true,
            }
        }
        uses
    }
}

enum Context {
    Expanding,
    Literal,
    Comment,
}

/// Returns how a shell treats a `$` that follows this text.
fn context_after(text: &str) -> Context {
    // A stack of the characters that will close the currently open quotes, parentheses and comment.
    let mut closers = Vec::new();
    let mut previous = ' ';
    let mut chars = text.chars();
    while let Some(char) = chars.next() {
        match (closers.last().copied(), char) {
            (Some(closer), _) if char == closer => drop(closers.pop()),
            (Some('\'' | '\n'), _) => {}
            (_, '\\') if chars.as_str().is_empty() => return Context::Literal,
            (_, '\\') => drop(chars.next()),
            (_, '(') if previous == '$' => closers.push(')'),
            (_, '`') | (None | Some(')' | '`'), '\'' | '"') => closers.push(char),
            (Some('"'), _) => {}
            (_, '(') => closers.push(')'),
            (_, '#') if previous.is_whitespace() => closers.push('\n'),
            _ => {}
        }
        previous = char;
    }
    match closers.last() {
        Some('\'') => Context::Literal,
        Some('\n') => Context::Comment,
        _ => Context::Expanding,
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_command_is_accepted_exactly_if_it_prints_the_value() {
        let lines = [
            "echo $VALUE",
            "echo a#b ${VALUE} $VALUES",
            "echo '$VALUE'",
            "echo '{\"a\": ${VALUE}}'",
            "echo \"insert ('$VALUE')\"",
            "echo 'a'$VALUE'b'",
            r"echo \$VALUE",
            r"echo \'$VALUE\'",
            r#"echo "\$VALUE""#,
            r#"echo "a\" '$VALUE'""#,
            "echo \"$(echo '$VALUE')\"",
            "echo \"$(echo \"'$VALUE'\")\"",
            "echo \"`echo '$VALUE'`\"",
            "echo $(VALUE)",
            "# it's not '$VALUE'\necho $VALUE",
            "/bin/sh -c 'echo $VALUE'",
            "echo add.sh '$VALUE'",
            "eval 'echo $VALUE'",
            "cat <<END\n'$VALUE'\nEND",
            "env | grep ^VALUE=",
        ];
        let lists = [
            &["echo", "a/$(VALUE)"][..],
            &["echo", "$VALUE"],
            &["echo", "${VALUE}"],
            &["echo", "value"],
            &["sh", "-c", "echo $VALUE"],
            &["sh", "-c", "VALUE=$(VALUE); echo $VALUE"],
        ];
        let lines = lines.map(|line| Words::Text(line.to_owned()));
        let lists = lists.map(|words| Words::List(words.iter().map(ToString::to_string).collect()));
        for command in lines.iter().chain(&lists) {
            let argv = command.argv(&[("VALUE", "4711".to_owned())]);
            let variable = matches!(command, Words::Text(_)).then_some(("VALUE", "4711"));
            let printed = Command::new(&argv[0]).args(&argv[1..]).envs(variable).output().unwrap().stdout;
            let has_value = String::from_utf8_lossy(&printed).contains("4711");
            assert_eq!(check_expands(command, "VALUE").is_ok(), has_value, "{command:?}");
        }
    }
}
