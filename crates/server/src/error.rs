//! Why a server ends other than by being told to.

use std::path::PathBuf;

/// The exit status of a process whose disk failed. It differs from that of other errors, because the content of the
/// disk is not known any more.
pub const EXIT_DISK: u8 = 70;

/// Why a server ends other than by being told to.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The configuration cannot work.
    #[error("invalid configuration: {rule}")]
    Config {
        /// The rule.
        rule: String,
    },
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] server_store::DataDirError),
    /// The address cannot be listened on.
    #[error("listening on {address}")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The address for names cannot be listened on.
    #[error("answering names")]
    Dns(#[from] dns::DnsError),
    /// The directory cannot be used.
    #[error("opening {path}")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The directory has a part of a restore.
    #[error(
        "the restore of a backup into {path} has not ended: empty the directory, and repeat `holdfast backup restore`"
    )]
    RestoreInterrupted {
        /// The directory.
        path: PathBuf,
    },
    /// The directory is empty, and the others know that this server has run.
    #[error(
        "{path} is empty, although server {name} has run before: it no longer knows its votes and the entries that it \
         acknowledged. Put its directory back, or leave this server stopped, remove it (holdfast member remove {name}) and add a \
         new one (holdfast member add)"
    )]
    DiskLost {
        /// Where its journal should be.
        path: PathBuf,
        /// The server.
        name: String,
    },
    /// The directory is empty, and the servers that still have data are no majority.
    #[error(
        "{path} is empty, and server {holder} has data up to revision {revision}. With so many empty servers, the cluster would \
         go on without this data, so this server does not start. Put its directory back. If it is lost, keep the directory of \
         {holder}: in a local cluster, `holdfast recover` continues from it, without the changes that only lost directories had"
    )]
    MajorityLost {
        /// The data directory.
        path: PathBuf,
        /// The server with the newest data.
        holder: String,
        /// The revision of that data.
        revision: u64,
    },
    /// The directory is an older copy, or lost its end.
    #[error(
        "the data directory of server s{id} ends with entry {last}, but the server has acknowledged entry {acknowledged}: \
         put the missing files back, or leave this server stopped, remove it (holdfast member remove s{id}) and add a new one (holdfast \
         member add)"
    )]
    Forgotten {
        /// The server.
        id: u64,
        /// The last entry that it is known to have acknowledged.
        acknowledged: u64,
        /// The last entry in its directory.
        last: u64,
    },
    /// The others began again from an older copy of their directories.
    #[error(
        "server s{id} has committed entry {index}, and the leader has another one in its place: the other servers have lost \
         entries that this one still has. Did they start with empty directories, or with old copies? This server answers no more \
         requests. To continue without the lost entries, remove it (holdfast member remove s{id}) and add a new one (holdfast member add); \
         keep its directory as long as the entries may be needed"
    )]
    Diverged {
        /// The server.
        id: u64,
        /// The first entry that differs.
        index: u64,
    },
    /// Usually another version of the program has written it.
    #[error(
        "server s{id} cannot apply entry {index} of the log, and stops before it; its data is complete, and it continues there \
         once it runs a version that can"
    )]
    Undecodable {
        /// The server.
        id: u64,
        /// The entry.
        index: u64,
        /// The cause, with the version that is needed.
        #[source]
        source: codec::CodecError,
    },
    /// A new server begins with an empty directory.
    #[error("{path} is not empty: a new server begins with an empty directory and a number of its own")]
    NotEmpty {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to a server that was started with a number.
    #[error(
        "{path} belongs to {owner}: it has never had a leader, so start it with the same --id, --cluster-id and --peer as before"
    )]
    Unnamed {
        /// The directory.
        path: PathBuf,
        /// Its owner.
        owner: String,
    },
    /// Another one of the first servers counts other first servers.
    #[error(
        "server {other} has other first servers than {own}, which the options of this server name. If its cluster has begun, add \
         this server to it with --join. Otherwise give all first servers the same --bootstrap-names, or a --peer for each other"
    )]
    OtherFounders {
        /// That server.
        other: String,
        /// The first servers of this one.
        own: String,
    },
    /// The cluster did not take the new server.
    #[error("the cluster did not add this server: {why}")]
    NotAdded {
        /// Why.
        why: String,
    },
    /// The journal cannot be read or written.
    #[error("the journal")]
    Journal(#[from] journal::JournalError),
    /// A snapshot or a small file cannot be read or written.
    #[error("a snapshot")]
    Snapshot(#[from] journal::FileError),
    /// The core cannot continue from the content of the disk.
    #[error("recovering")]
    Recover(#[from] control_core::RecoverError),
    /// A record on the disk cannot be decoded.
    #[error("journal record {0}")]
    Record(String),
    /// A thread could not be started, or a random number not be drawn.
    #[error("the operating system")]
    System(#[source] std::io::Error),
    /// The network side ended.
    #[error("serving")]
    Transport(#[from] tonic::transport::Error),
    /// The core has panicked; the log has its message.
    #[error("the server's core stopped unexpectedly")]
    CoreStopped,
}

impl ServerError {
    /// The exit status that the process should end with.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Config { .. } => 2,
            Self::DataDir(error) if error.is_of_disk() => EXIT_DISK,
            Self::DiskLost { .. }
            | Self::MajorityLost { .. }
            | Self::Forgotten { .. }
            | Self::Diverged { .. }
            | Self::Undecodable { .. }
            | Self::Journal(_)
            | Self::Snapshot(_)
            | Self::Recover(_)
            | Self::Record(_)
            | Self::CoreStopped => EXIT_DISK,
            Self::DataDir(_)
            | Self::RestoreInterrupted { .. }
            | Self::OtherFounders { .. }
            | Self::Unnamed { .. }
            | Self::Listen { .. }
            | Self::Dns(_)
            | Self::NotEmpty { .. }
            | Self::NotAdded { .. }
            | Self::Directory { .. }
            | Self::System(_)
            | Self::Transport(_) => 1,
        }
    }
}
