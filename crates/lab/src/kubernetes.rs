//! The flags that lead a check or a run to a user's Kubernetes.

use clap::Args;
use cli::privileged::PrivilegedFlag;
use console::shell_word;
use kube_cluster::Options;

#[derive(Debug, Args)]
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

const HELPER_IMAGE: &str = "busybox";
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

    /// The given flags, each after a space.
    pub(crate) fn words(&self, privileged: PrivilegedFlag) -> String {
        let Some(context) = &self.context else { return String::new() };
        let image = format!(" --helper-image {}", shell_word(self.helper_image.as_ref()));
        let flags = [
            (" --allow-cluster-objects", self.allow_cluster_objects),
            (" --allow-drain", self.allow_drain),
            (" --allow-privileged", privileged.allow_privileged),
            (&image, self.helper_image != HELPER_IMAGE),
        ];
        let given: String = flags.into_iter().filter_map(|(flag, is_given)| is_given.then_some(flag)).collect();
        format!(" --context {}{given}", shell_word(context.as_ref()))
    }
}
