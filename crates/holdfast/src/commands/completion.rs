//! `completion`: writes the completion script of a shell. clap writes the part for verbs and options; for kinds and names of
//! objects, the script calls `holdfast __complete`.

use clap::{Args, Command, CommandFactory as _};
use clap_complete::Shell;
use console::print;

use crate::args::Cli;

/// The function that clap writes for bash and zsh begins with this line.
const BEGINNING: &str = "_holdfast() {\n";

/// Asks the program for objects. It fails where the line needs something else. The program is the one on the line, which may
/// be outside of PATH.
const BASH: &str = r#"_holdfast_objects() {
    local program=${1/#\~\//"$HOME"/} found word
    [[ $(type -t -- "$program") == file ]] || program=holdfast
    found=$("$program" __complete -- "${COMP_LINE:0:COMP_POINT}" 2>/dev/null) || return
    COMPREPLY=()
    while IFS= read -r word; do
        [[ -z $word ]] || COMPREPLY+=("$word")
    done <<<"$found"
    # Without objects, no files are offered in their place.
    compopt +o default +o bashdefault 2>/dev/null
    return 0
}

"#;

const ZSH: &str = r#"_holdfast_objects() {
    local program=${(Q)words[1]} found
    program=${program/#\~\//$HOME/}
    [[ $program == */* && -x $program ]] || program=holdfast
    found=$("$program" __complete -- "${(j: :)words[1,CURRENT-1]} $PREFIX" 2>/dev/null) || return
    compadd -V objects -- ${(f)found}
    return 0
}

"#;

const FISH: &str = r#"
function __holdfast_find_objects
    set -l line (commandline --current-process --cut-at-cursor | string collect)
    set -l program (string replace --regex '^~/' "$HOME/" -- (string split --no-empty ' ' -- $line)[1])
    string match --quiet '*/*' -- $program; or set program holdfast
    set -g __holdfast_objects ($program __complete -- $line 2>/dev/null)
end
complete -c holdfast --keep-order --no-files --condition __holdfast_find_objects --arguments '$__holdfast_objects'
"#;

/// The flags of `completion`.
#[derive(Debug, Args)]
pub(crate) struct Completion {
    /// The shell to complete in.
    shell: Shell,
}

/// Writes the script.
pub(crate) fn run(args: &Completion) {
    print::data(script(args.shell).as_bytes());
}

fn script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut visible(), "holdfast", &mut script);
    let script = String::from_utf8_lossy(&script).into_owned();
    let with_call = |function: &str| {
        script.replacen(BEGINNING, &format!("{function}{BEGINNING}    _holdfast_objects \"$@\" && return\n"), 1)
    };
    match shell {
        Shell::Bash => with_call(BASH),
        Shell::Zsh => with_call(ZSH),
        Shell::Fish => script + FISH,
        _ => script,
    }
}

/// The command line without its hidden verbs, which clap would complete like any other.
fn visible() -> Command {
    let copy = |name: &'static str, command: &Command| {
        let verbs = command.get_subcommands().filter(|verb| !verb.is_hide_set()).cloned();
        let about = command.get_about().cloned().unwrap_or_default();
        Command::new(name).about(about).args(command.get_arguments().cloned()).subcommands(verbs)
    };
    let whole = copy("holdfast", &Cli::command()).version(env!("CARGO_PKG_VERSION"));
    whole.mut_subcommand("fault", |fault| copy("fault", &fault))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_ask_for_objects_and_hide_inner_verbs() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = script(shell);
            assert!(script.contains("__complete -- ") && script.contains("port-forward"), "{shell}");
            assert!(!script.contains("launcher"), "{shell}");
        }
        for shell in [Shell::Bash, Shell::Zsh] {
            assert!(script(shell).contains("{\n    _holdfast_objects \"$@\" && return\n    "), "{shell}");
        }
    }
}
