//! The flag `--profile`.

use clap::ValueEnum;
use domain::profile::Profile;

/// The values of `--profile`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ProfileName {
    /// Take shortcuts, so that experiments do not wait.
    Quick,
    /// Follow the waits, the file modes and the refusals of Kubernetes.
    Kubernetes,
}

impl From<ProfileName> for Profile {
    fn from(name: ProfileName) -> Self {
        match name {
            ProfileName::Quick => Self::Quick,
            ProfileName::Kubernetes => Self::Kubernetes,
        }
    }
}
