//! A small HTTP server that takes one request on each connection. Its threads end with the process.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
};

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use crate::Tls;

/// The first line of a request or an answer, and its headers with lower-case names.
pub(crate) struct Head {
    pub(crate) line: String,
    pub(crate) headers: Vec<(String, String)>,
}

impl Head {
    pub(crate) fn read(stream: &mut impl BufRead) -> io::Result<Self> {
        let mut lines = stream.lines();
        let line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        let mut headers = Vec::new();
        for header in lines {
            let header = header?;
            let Some((name, value)) = header.split_once(':') else { break };
            headers.push((name.to_lowercase(), value.trim().to_owned()));
        }
        Ok(Self { line, headers })
    }

    /// The method and the target of a request are its words 0 and 1. The status of an answer is word 1.
    pub(crate) fn word(&self, index: usize) -> &str {
        self.line.split(' ').nth(index).unwrap_or_default()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Writes it, with `Connection: close`.
    pub(crate) fn write(&self, stream: &mut dyn Write) -> io::Result<()> {
        let mut text = format!("{}\r\n", self.line);
        for (name, value) in self.headers.iter().filter(|(name, _)| name != "connection") {
            text.push_str(&format!("{name}: {value}\r\n"));
        }
        stream.write_all(format!("{text}connection: close\r\n\r\n").as_bytes())
    }
}

pub(crate) fn answer(client: &mut dyn Write, status: &str, body: &str) -> io::Result<()> {
    let headers = vec![("content-length".to_owned(), body.len().to_string())];
    Head { line: format!("HTTP/1.1 {status}"), headers }.write(client)?;
    client.write_all(body.as_bytes())
}

/// Calls `handle` with the head and the body of each request, and returns the address that it listens on.
pub(crate) fn serve(
    address: &str,
    tls: Option<&Tls>,
    handle: impl Fn(Head, Vec<u8>, &mut dyn Write) -> io::Result<()> + Send + Sync + 'static,
) -> SocketAddr {
    let (listener, config, handle) = (TcpListener::bind(address).unwrap(), tls.map(configure), Arc::new(handle));
    let address = listener.local_addr().unwrap();
    let converse = move |client: TcpStream| {
        client.set_nodelay(true)?;
        let Some(config) = &config else { return take_request(&mut &client, &*handle) };
        let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?, client);
        take_request(&mut stream, &*handle)?;
        stream.conn.send_close_notify();
        stream.flush()
    };
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let converse = converse.clone();
            // Tests break connections on purpose, and the client notices any other failure.
            std::thread::spawn(move || drop(converse(client)));
        }
    });
    address
}

fn take_request(
    stream: &mut (impl Read + Write),
    handle: &impl Fn(Head, Vec<u8>, &mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head = Head::read(&mut reader)?;
    let mut body = vec![0; head.get("content-length").map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body)?;
    handle(head, body, reader.into_inner())
}

fn configure(tls: &Tls) -> Arc<ServerConfig> {
    let chain = CertificateDer::pem_file_iter(&tls.certificate).unwrap().map(Result::unwrap).collect();
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    Arc::new(builder.with_single_cert(chain, PrivateKeyDer::from_pem_file(&tls.key).unwrap()).unwrap())
}
