//! Reads and writes the few parts of IPv4 packets that the daemon needs. Pods can send any bytes.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The largest packet.
pub(super) const BYTES_MAX: usize = u16::MAX as usize;
pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
const ICMP: u8 = 1;
/// The places of two fields in the IP header.
pub(super) const TTL_AT: u8 = 8;
pub(super) const PROTOCOL_AT: u8 = 9;
const HEADER_BYTES_MIN: usize = 20;
/// The length of a UDP header, and of the part of a packet that an ICMP error quotes.
const BODY_BYTES_MIN: usize = 8;

/// A packet with a whole IP header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Packet(Vec<u8>);

impl Packet {
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let is_version_4 = bytes.first()? >> 4 == 4;
        let packet = Self(bytes.to_vec());
        (is_version_4 && (HEADER_BYTES_MIN..=bytes.len()).contains(&packet.header_length())).then_some(packet)
    }

    /// The kernel adds the length and the checksum of the header.
    fn new(protocol: u8, from: Ipv4Addr, to: Ipv4Addr, body: &[&[u8]]) -> Self {
        let header = [0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0];
        Self([&header[..], &from.octets(), &to.octets(), &body.concat()].concat())
    }

    pub(super) fn datagram(from: SocketAddrV4, to: SocketAddrV4, data: &[u8]) -> Self {
        let length = u16::try_from(BODY_BYTES_MIN + data.len()).unwrap_or(u16::MAX);
        let header = [from.port(), to.port(), length, 0].map(u16::to_be_bytes);
        Self::new(UDP, *from.ip(), *to.ip(), &[header.as_flattened(), data])
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    fn header_length(&self) -> usize {
        usize::from(self.0[0] & 0x0f) * 4
    }

    fn is_fragment(&self) -> bool {
        self.0[6] & 0x3f != 0 || self.0[7] != 0
    }

    pub(super) fn protocol(&self) -> u8 {
        self.0[usize::from(PROTOCOL_AT)]
    }

    /// The sender and the receiver.
    pub(super) fn addresses(&self) -> [Ipv4Addr; 2] {
        [12, 16].map(|at| Ipv4Addr::new(self.0[at], self.0[at + 1], self.0[at + 2], self.0[at + 3]))
    }

    fn body_start(&self) -> Option<[u8; BODY_BYTES_MIN]> {
        self.0[self.header_length()..].first_chunk().copied().filter(|_| !self.is_fragment())
    }

    /// The sender and the receiver with their ports, for TCP and UDP.
    pub(super) fn ends(&self) -> Option<(SocketAddrV4, SocketAddrV4)> {
        let ([from, to], [a, b, c, d, ..]) = (self.addresses(), self.body_start()?);
        Some((SocketAddrV4::new(from, u16::from_be_bytes([a, b])), SocketAddrV4::new(to, u16::from_be_bytes([c, d]))))
    }

    /// The data of a UDP datagram.
    pub(super) fn data(&self) -> &[u8] {
        self.0.get(self.header_length() + BODY_BYTES_MIN..).unwrap_or_default()
    }

    pub(super) fn with_ttl(mut self, ttl: u8) -> Self {
        self.0[usize::from(TTL_AT)] = ttl;
        self
    }

    /// The answer from which the sender learns this error: a TCP reset, or the ICMP message "destination unreachable".
    pub(super) fn refusal(&self, error: io::ErrorKind) -> Option<Self> {
        let ([from, to], [a, b, c, d, sequence @ ..]) = (self.addresses(), self.body_start()?);
        let code = match error {
            io::ErrorKind::ConnectionRefused if self.protocol() == TCP => {
                let acknowledged = u32::from_be_bytes(sequence).wrapping_add(1).to_be_bytes();
                let length_and_flags = [0x50, 0x14];
                return Some(Self::new(
                    TCP,
                    to,
                    from,
                    &[&[c, d, a, b], &[0; 4], &acknowledged, &length_and_flags, &[0; 6]],
                ));
            }
            io::ErrorKind::ConnectionRefused => 3,
            io::ErrorKind::NetworkUnreachable => 0,
            _ => 1,
        };
        Some(Self::new(ICMP, to, from, &[&[3, code], &[0; 6], &self.0[..self.header_length() + BODY_BYTES_MIN]]))
    }

    /// The bytes to send. Between namespaces the kernel leaves the checksums of TCP and UDP unfinished, so they are computed.
    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        let (start, protocol) = (self.header_length(), self.protocol());
        let pseudo_header = sum(&self.0[12..20]) + u64::from(protocol) + (self.len() - start) as u64;
        let (at, mut total) = match protocol {
            ICMP => (start + 2, 0),
            TCP => (start + 16, pseudo_header),
            UDP => (start + 6, pseudo_header),
            _ => return self.0,
        };
        if at + 2 <= self.len() && !self.is_fragment() {
            self.0[at..at + 2].fill(0);
            total += sum(&self.0[start..]);
            // The complement of the sum with carries. It is never 0, which means "no checksum" in UDP.
            let [.., high, low] = (0xffff - total % 0xffff).to_be_bytes();
            self.0[at..at + 2].copy_from_slice(&[high, low]);
        }
        self.0
    }
}

/// A number that equals the sum of all words of 16 bits, modulo 0xffff.
fn sum(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    words.iter().chain([&last]).map(|word| u64::from_be_bytes(*word) % 0xffff).sum()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_bytes_are_refused_or_passed_on_whole(
            first in 0x40..0x50_u8,
            protocol in prop::sample::select(vec![ICMP, TCP, UDP, 99]),
            rest in vec(any::<u8>(), 0..80),
        ) {
            let bytes = [&[first, 0, 0, 0, 0, 0, 0, 0, 64, protocol], &rest[..]].concat();
            if let Some(packet) = Packet::parse(&bytes) {
                prop_assert_eq!(packet.ends().is_some(), packet.refusal(io::ErrorKind::ConnectionRefused).is_some());
                prop_assert!(bytes.ends_with(packet.data()));
                prop_assert_eq!(packet.into_bytes().len(), bytes.len());
            }
        }

        #[test]
        fn a_datagram_is_read_back_and_has_a_valid_checksum(from: SocketAddrV4, to: SocketAddrV4, data: Vec<u8>) {
            let bytes = Packet::datagram(from, to, &data).into_bytes();
            let read = Packet::parse(&bytes).unwrap();
            prop_assert_eq!((read.ends(), read.data()), (Some((from, to)), &data[..]));
            let words = bytes[12..].iter().zip([256, 1].iter().cycle()).map(|(byte, weight)| usize::from(*byte) * weight);
            prop_assert_eq!((words.sum::<usize>() + usize::from(UDP) + 8 + data.len()) % 0xffff, 0);
        }
    }
}
