//! The files of this machine that a verb reads. The run of an archive finds them in that archive.

use std::path::{Path, PathBuf};

use crate::manifests::Sources;
use crate::verb::Verb;

/// The use that a verb makes of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileUse {
    Read,
    /// It reads a kustomization, and the directories that this names.
    Kustomize,
    Write,
}

/// Gives the path that takes the place of another.
pub type MapPath<'a> = dyn FnMut(&Path, FileUse) -> PathBuf + 'a;

impl Verb {
    /// Replaces each path in the arguments of a verb for objects or pods.
    pub fn map_paths(&mut self, map: &mut MapPath<'_>) {
        match self {
            Self::Apply(args) => args.sources.map_paths(map),
            Self::Delete(args) => args.sources.map_paths(map),
            Self::Diff(args) => args.sources.map_paths(map),
            Self::Edit(args) => args.sources.map_paths(map),
            Self::Create(args) => args.map_paths(map),
            Self::Cp(args) => args.map_paths(map),
            Self::Kustomize(args) => args.dir = map(&args.dir, FileUse::Kustomize),
            Self::Patch(args) => args.patch_file = args.patch_file.as_ref().map(|file| map(file, FileUse::Read)),
            Self::Up(_)
            | Self::Down(_)
            | Self::Recover(_)
            | Self::Backup(_)
            | Self::Clusters(_)
            | Self::Status(_)
            | Self::Run(_)
            | Self::Image(_)
            | Self::Get(_)
            | Self::Describe(_)
            | Self::Scale(_)
            | Self::Set(_)
            | Self::Rollout(_)
            | Self::Label(_)
            | Self::Annotate(_)
            | Self::Logs(_)
            | Self::Exec(_)
            | Self::Attach(_)
            | Self::PortForward(_)
            | Self::Wait(_)
            | Self::Why(_)
            | Self::Events(_)
            | Self::Cordon(_)
            | Self::Uncordon(_)
            | Self::Drain(_)
            | Self::Member(_)
            | Self::Node(_)
            | Self::Token(_)
            | Self::Kubeconfig(_) => {}
        }
    }
}

impl Sources {
    pub(crate) fn map_paths(&mut self, map: &mut MapPath<'_>) {
        let Self { files, recursive: _, kustomize } = self;
        for file in files {
            *file = map(file, FileUse::Read);
        }
        if let Some(dir) = kustomize {
            *dir = map(dir, FileUse::Kustomize);
        }
    }
}
