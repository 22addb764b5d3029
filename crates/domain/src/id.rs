//! Names and numbers that identify things, and the text form of a uid.

pub use domain_types::id::*;

/// FNV-1a: small, and fixed for ever. Never against an adversary.
pub(crate) fn fnv1a(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

/// An object's identity as people see it: the shape of a UUID, made from the cluster's random name and the number,
/// so that it is unique among clusters as well.
#[must_use]
pub fn uid_text(cluster: &Name, uid: Uid) -> String {
    let seed = fnv1a(cluster.as_str());
    let (high, low) = (seed >> 32, seed & 0xffff_ffff);
    format!("{high:08x}-{:04x}-8{:03x}-8{:03x}-{:012x}", low >> 16, (low >> 4) & 0xfff, low & 0xfff, uid.0)
}

/// The number in a [`uid_text`], if that is one of this cluster.
pub(crate) fn uid_of_text(cluster: &Name, text: &str) -> Option<Uid> {
    let uid = Uid(u64::from_str_radix(text.rsplit('-').next()?, 16).ok()?);
    (uid != Uid(0) && uid_text(cluster, uid) == text).then_some(uid)
}
