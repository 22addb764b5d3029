//! The flags that lead a check or a run to a user's Kubernetes.

use clap::Args;
use cli::privileged::PrivilegedFlag;
use kube_cluster::{HELPER_IMAGE, Options};

#[derive(Clone, Debug, Args)]
pub(crate) struct KubernetesFlags {
    /// Use the cluster of this context in your kubeconfig, in place of a local one.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) context: Option<String>,
    /// Allow ways in from outside, such as load balancers, and objects outside of the release's namespaces, such as CRDs and cluster roles.
    #[arg(long, requires = "context")]
    allow_cluster_objects: bool,
    /// Allow the cordon of one node at a time. Only the release's pods are evicted from it.
    #[arg(long, requires = "context")]
    allow_drain: bool,
    /// Image with BusyBox, for the pod of the application and for those that inject faults.
    #[arg(long, value_name = "IMAGE", default_value = HELPER_IMAGE, requires = "context")]
    helper_image: String,
}

pub(crate) const HEADING: &str = "Options for your own Kubernetes";

impl KubernetesFlags {
    /// `None` without `--context`. Only the flag allows privileged pods there, and its variable does not.
    pub(crate) fn options(&self, privileged: PrivilegedFlag) -> Option<Options> {
        Some(Options {
            context: self.context.clone()?,
            allows_cluster_objects: self.allow_cluster_objects,
            allows_privileged: privileged.allow_privileged,
            allows_drain: self.allow_drain,
            helper_image: self.helper_image.clone(),
        })
    }
}
