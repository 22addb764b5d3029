//! Packs files into a stream and unpacks them, for copies to and from containers. The same code runs at both ends, so
//! no image needs a `tar`. Links inside of the copied directory are not followed, and no file is written outside of the
//! target. The stream is a tar file, which other programs can make and read, too.
//!
//! Both sides may be of different versions: a stream has only the kinds of entries that 0.6.0 unpacks, which are
//! directories, files, sparse files and symbolic links. So each name of a file with several hard links becomes a file of
//! its own.

mod links;
mod pack;
mod sparse;
mod unpack;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;

use crate::open_files;

pub use pack::pack;
pub use unpack::{Onto, unpack};

/// The hidden verb.
pub const VERB: &str = "archive";
/// After [`VERB`], with a path after it: files become a stream on stdout.
pub const PACK: &str = "pack";
/// After [`VERB`], with a path after it: a stream from stdin becomes files.
pub const UNPACK: &str = "unpack";

const USAGE: &str = "usage: archive pack PATH | archive unpack PATH";

/// The hidden verb `archive`: `pack PATH` writes the files at the path to stdout, `unpack PATH` writes the files from
/// stdin to the path. Files that had to be left out are reported on stderr, and by the exit code.
pub(crate) fn run(args: Vec<OsString>) -> ExitCode {
    // Directories that lie in each other are open at the same time.
    open_files::allow_many();
    let mut left_out_count = 0_u64;
    let mut note = |text: &str| {
        left_out_count += 1;
        complain(text);
    };
    let done = match args.as_slice() {
        [verb, path] if verb == PACK => pack(Path::new(path), io::stdout().lock(), &mut note),
        [verb, path] if verb == UNPACK => unpack(io::stdin().lock(), Path::new(path), Onto::Inside, &mut note),
        _ => Err(io::Error::other(USAGE)),
    };
    if let Err(error) = done {
        note(&error.to_string());
    }
    ExitCode::from(u8::from(0 < left_out_count))
}

/// Writes one line. Names of files may have line ends, which are written as in Rust, like all control characters.
fn complain(message: &str) {
    let mut line = String::with_capacity(message.len() + 1);
    for char in message.chars() {
        if char.is_control() { line.extend(char.escape_default()) } else { line.push(char) }
    }
    line.push('\n');
    // If stderr cannot be written to, there is no way to report that.
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Adds the failed action and its path to an error.
fn doing(what: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{what} {}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
