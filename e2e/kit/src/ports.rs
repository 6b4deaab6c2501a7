//! Ports for servers, which no two tests on this machine get at the same time.

use std::{
    net::{TcpListener, UdpSocket},
    ops::Range,
    sync::Mutex,
};

/// The kernel gives the ports from 32768 on to outgoing connections, which could take one while its server restarts.
const PORTS: Range<u16> = 18_000..30_000;
const BLOCK: u16 = 40;

/// A TCP port that nobody listens on.
pub fn free_port() -> u16 {
    static OWN: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut own = OWN.lock().unwrap();
    loop {
        match own.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()) {
            Some(port) => return port,
            None => *own = reserve_block(),
        }
    }
}

/// A block belongs to the process that has bound its first port for UDP. The kernel releases it when that process ends.
fn reserve_block() -> Range<u16> {
    let all = PORTS.step_by(BLOCK.into());
    // The block of a test that has just ended may still have its clients.
    let mut in_turn = all.clone().cycle().skip(std::process::id() as usize % all.len()).take(all.len());
    let first = in_turn.find(|port| UdpSocket::bind(("127.0.0.1", *port)).map(std::mem::forget).is_ok());
    first.map(|first| first..first + BLOCK).expect("all ports for tests are taken")
}
