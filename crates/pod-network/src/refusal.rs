//! Why a machine allows no networks for pods, and the cure. The step that failed tells the cause.

use std::fs;
use std::io;

use rustix::io::Errno;

/// A step that a machine may refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    UserNamespace,
    Ids,
    NetworkNamespace,
    Settings,
    Wire,
    Translation,
}

impl Step {
    /// Turns the error of this step into a sentence for users.
    pub(crate) fn failed(self, error: io::Error) -> io::Error {
        let setting = |name: &str| fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok()?.trim().parse().ok();
        let known = Errno::from_io_error(&error).and_then(|errno| self.cause(errno, setting));
        let doing = match self {
            Self::UserNamespace => "making a user namespace",
            Self::Ids => "mapping user ids",
            Self::NetworkNamespace => "making a network namespace",
            Self::Settings => "configuring a network namespace",
            Self::Wire => "making veth devices",
            Self::Translation => "setting up the translation of addresses",
        };
        io::Error::new(error.kind(), known.map_or_else(|| format!("{doing}: {error}"), str::to_owned))
    }

    fn cause(self, errno: Errno, setting: impl Fn(&str) -> Option<u8>) -> Option<&'static str> {
        let has_apparmor = setting("apparmor_restrict_unprivileged_userns") == Some(1);
        Some(match (self, errno) {
            (Self::UserNamespace, Errno::NOSPC) => {
                "user namespaces are switched off (sudo sysctl user.max_user_namespaces=15000)"
            }
            (Self::UserNamespace, Errno::PERM) if setting("unprivileged_userns_clone") == Some(0) => {
                "only root may make user namespaces (sudo sysctl kernel.unprivileged_userns_clone=1)"
            }
            (Self::UserNamespace, Errno::PERM) => {
                "this container does not allow user namespaces (start it with --privileged)"
            }
            (Self::UserNamespace, Errno::INVAL) => "this kernel has no user namespaces (start the cluster as root)",
            (_, Errno::PERM | Errno::ACCESS) if has_apparmor => {
                "AppArmor does not allow holdfast to use user namespaces (docs/reference/networking.md has a profile that does)"
            }
            (Self::NetworkNamespace, Errno::NOSPC) => {
                "no more network namespaces are allowed (sudo sysctl user.max_net_namespaces=15000)"
            }
            (Self::Ids, Errno::PERM) => "this container does not allow to map user ids (start it with --privileged)",
            (Self::Settings, Errno::ROFS) => {
                "this container does not allow network settings (start it with --privileged)"
            }
            (Self::Wire, Errno::OPNOTSUPP) => "this kernel has no veth devices (sudo modprobe veth)",
            (Self::Translation, Errno::OPNOTSUPP | Errno::PROTONOSUPPORT | Errno::NOENT | Errno::INVAL) => {
                "this kernel cannot translate addresses \
                 (sudo modprobe -a nft_chain_nat nft_nat nft_ct nft_numgen nft_reject_ipv4 nf_conntrack_netlink)"
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_step_and_the_settings_tell_the_cause() {
        let (plain, debian) = (("", 0), ("unprivileged_userns_clone", 0));
        let ubuntu = ("apparmor_restrict_unprivileged_userns", 1);
        for (step, errno, (name, value), expected) in [
            (Step::UserNamespace, Errno::NOSPC, ubuntu, "max_user_namespaces"),
            (Step::UserNamespace, Errno::PERM, debian, "only root"),
            (Step::UserNamespace, Errno::PERM, ubuntu, "this container"),
            (Step::Ids, Errno::PERM, ubuntu, "AppArmor"),
            (Step::NetworkNamespace, Errno::PERM, ubuntu, "AppArmor"),
            (Step::Settings, Errno::ROFS, plain, "network settings"),
            (Step::Wire, Errno::OPNOTSUPP, plain, "modprobe"),
        ] {
            let cause = step.cause(errno, |asked| (asked == name).then_some(value)).unwrap();
            assert!(cause.contains(expected), "{step:?}, {errno}: {cause}");
        }
        assert_eq!(Step::Wire.cause(Errno::NOMEM, |_| None), None);
    }
}
