//! The TCP connections of the pod, as the kernel lists them in `/proc/net`.

use std::{io, net::IpAddr};

/// One end of a connection is a port of this pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Socket {
    pub(super) local_port: u16,
    pub(super) address: IpAddr,
    pub(super) port: u16,
}

/// Each connection, with the number of packets in a row that its other end has not answered.
pub(super) async fn list_unanswered() -> io::Result<Vec<(Socket, u32)>> {
    let mut sockets = Vec::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        match tokio::fs::read_to_string(table).await {
            Ok(text) => sockets.extend(text.lines().filter_map(parse_line)),
            // A kernel without IPv6 lacks the second table.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(sockets)
}

/// The kernel counts repeated data in the column `retrnsmt`, and keepalives and probes of a full buffer in `timeout`.
fn parse_line(line: &str) -> Option<(Socket, u32)> {
    let columns: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, _, _, _, repeated, _, probes, ..] = columns.as_slice() else { return None };
    let ((_, local_port), (address, port)) = (parse_end(local)?, parse_end(remote)?);
    let unanswered = u32::from_str_radix(repeated, 16).ok()?.max(probes.parse().ok()?);
    Some((Socket { local_port, address, port }, unanswered))
}

/// An address is printed as words of four bytes, each in the machine's byte order.
fn parse_end(text: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = text.split_once(':')?;
    let printed = hex::decode(address).ok()?;
    let words = printed.as_chunks::<4>().0.iter();
    let bytes: Vec<u8> = words.flat_map(|word| u32::from_be_bytes(*word).to_ne_bytes()).collect();
    let of_version_4 = <[u8; 4]>::try_from(bytes.as_slice()).map(IpAddr::from);
    let address = of_version_4.or_else(|_| <[u8; 16]>::try_from(bytes.as_slice()).map(IpAddr::from)).ok()?;
    Some((address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn a_real_connection_is_listed_with_its_ends() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let remote = server.local_addr().unwrap();
        let client = TcpStream::connect(remote).await.unwrap();
        let local_port = client.local_addr().unwrap().port();
        let socket = Socket { local_port, address: remote.ip(), port: remote.port() };
        assert!(list_unanswered().await.unwrap().contains(&(socket, 0)));
    }

    #[test]
    fn repeated_data_and_probes_both_count_also_with_ipv6() {
        let parse = |repeated: &str, probes: &str| {
            let (local, remote) = ("00000000000000000000000001000000:1538", "000000FD000000000000000002000000:C000");
            let line = format!("3: {local} {remote} 01 00000020:00000000 01:00000140 {repeated} 999 {probes} 71 1");
            parse_line(&line).unwrap()
        };
        let socket = Socket { local_port: 5432, address: "fd00::2".parse().unwrap(), port: 49_152 };
        assert_eq!([parse("0000000B", "0"), parse("00000000", "12")], [(socket, 11), (socket, 12)]);
    }
}
