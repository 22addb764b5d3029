//! `example`: prints an example manifest. The examples are part of the program, so that an installed program needs no
//! copy of the repository.

use clap::{Args, ValueEnum};
use console::print;

/// The flags of `example`.
#[derive(Debug, Args)]
pub struct Example {
    /// The example.
    #[arg(value_enum, default_value_t = Name::Web)]
    name: Name,
}

/// The files of `cluster-config/examples`.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Name {
    /// Three web servers, each with a volume.
    Web,
    /// A pod that shows when two of its processes write to one volume.
    Tickets,
    /// Three pods that write to their volumes all the time.
    Ledger,
    /// A pod without a volume and a pod with one, on one node. In a network partition, only the first is replaced.
    Contrast,
    /// Three members of etcd.
    Etcd,
    /// Three memcached servers without volumes.
    Memcached,
    /// An nginx server with two caching mirrors.
    Nginx,
    /// A PostgreSQL server with two standbys.
    Postgresql,
    /// A Redis server with two replicas.
    Redis,
    /// Three ZooKeeper servers.
    Zookeeper,
}

impl Name {
    const fn manifest(self) -> &'static str {
        match self {
            Self::Web => include_str!("../../../../cluster-config/examples/web.yaml"),
            Self::Tickets => include_str!("../../../../cluster-config/examples/tickets.yaml"),
            Self::Ledger => include_str!("../../../../cluster-config/examples/ledger.yaml"),
            Self::Contrast => include_str!("../../../../cluster-config/examples/contrast.yaml"),
            Self::Etcd => include_str!("../../../../cluster-config/examples/etcd.yaml"),
            Self::Memcached => include_str!("../../../../cluster-config/examples/memcached.yaml"),
            Self::Nginx => include_str!("../../../../cluster-config/examples/nginx.yaml"),
            Self::Postgresql => include_str!("../../../../cluster-config/examples/postgresql.yaml"),
            Self::Redis => include_str!("../../../../cluster-config/examples/redis.yaml"),
            Self::Zookeeper => include_str!("../../../../cluster-config/examples/zookeeper.yaml"),
        }
    }
}

/// The manifest of the example with this name.
pub fn manifest_of(name: &str) -> Option<&'static str> {
    Name::from_str(name, false).ok().map(Name::manifest)
}

/// Prints the manifest.
pub fn run(args: &Example) {
    print::data(args.name.manifest().as_bytes());
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use super::*;

    #[test]
    fn an_example_that_needs_a_flag_says_so_in_its_first_line() {
        let catalogue = agent::image::Catalogue::builtin();
        for name in Name::value_variants() {
            let mut images = name.manifest().lines().filter_map(|line| line.trim().strip_prefix("image: "));
            let has_flag = name.manifest().lines().next().is_some_and(|first| first.contains("--host-programs"));
            assert_eq!(has_flag, images.any(|image| !catalogue.knows(image)), "{name:?}");
        }
    }

    #[test]
    fn the_program_contains_every_example_of_the_repository() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cluster-config/examples");
        let files = std::fs::read_dir(directory).expect("the repository has examples").map(|entry| {
            let path = entry.expect("the directory can be listed").path();
            let name = path.file_name().expect("a file has a name").to_string_lossy().into_owned();
            (name, std::fs::read_to_string(path).expect("an example is text"))
        });
        let built_in = Name::value_variants().iter().map(|name| {
            let value = name.to_possible_value().expect("no example is hidden");
            (format!("{}.yaml", value.get_name()), name.manifest().to_owned())
        });
        assert_eq!(built_in.collect::<BTreeMap<_, _>>(), files.collect::<BTreeMap<_, _>>());
    }
}
