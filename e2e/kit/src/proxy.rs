//! A proxy in front of the store that does to requests what networks and stores do.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

use percent_encoding::percent_decode_str;

/// What is done to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// 503 with `SlowDown`.
    SlowDown,
    /// 429, with which Google limits how often an object is written.
    TooManyRequests,
    /// 403 with `ExpiredToken`.
    Expired,
    /// So many hundredths of the request's body reach the store, then both connections are reset.
    ResetAt(u8),
    /// The store does what it is asked, and its answer is lost.
    LostAnswer,
    /// So many hundredths of the answer's body, then the end.
    TruncateAt(u8),
    /// One bit of the answer's body is another.
    FlipBit,
    /// 200 with an error in the body; the store is not asked.
    ErrorInside,
    /// The store does what it is asked, late.
    Slow,
    /// The store gets the request only when the faults are healed.
    Hold,
    /// The request is taken, and that is all.
    Stall,
    /// 501 with `NotImplemented`.
    Refuse,
    /// This status with this code; the store is not asked.
    Answer(&'static str, &'static str),
    /// 200 and bytes without end.
    Endless,
}

struct Rule {
    applies: Box<dyn Fn(&str) -> bool + Send>,
    left: usize,
    every: usize,
    fault: Fault,
    seen: usize,
}

/// A listening proxy; its threads end with the process.
pub struct Proxy {
    pub endpoint: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    rules: Mutex<Vec<Rule>>,
    healed: Condvar,
    hits: Mutex<usize>,
    requests: Mutex<Vec<String>>,
}

impl Proxy {
    pub fn start(upstream: &str) -> Self {
        Self::start_at("127.0.0.1:0", upstream)
    }

    pub fn start_at(address: &str, upstream: &str) -> Self {
        let upstream: SocketAddr = upstream.trim_start_matches("http://").parse().unwrap();
        let listener = TcpListener::bind(address).unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let proxy = Self { endpoint, shared: Arc::default() };
        let shared = Arc::clone(&proxy.shared);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                // A connection that breaks is what this is for.
                std::thread::spawn(move || drop(converse(client, upstream, &shared)));
            }
        });
        proxy
    }

    /// From now on `fault` hits each `every`-th request whose head `applies`, `times` times.
    pub fn inject(&self, fault: Fault, times: usize, every: usize, applies: impl Fn(&str) -> bool + Send + 'static) {
        let rule = Rule { applies: Box::new(applies), left: times, every, fault, seen: 0 };
        self.shared.rules.lock().unwrap().push(rule);
    }

    /// Ends all faults; says how many requests they hit.
    pub fn heal(&self) -> usize {
        self.shared.rules.lock().unwrap().clear();
        self.shared.healed.notify_all();
        std::mem::take(&mut *self.shared.hits.lock().unwrap())
    }

    /// How many requests the faults have hit since they were last healed.
    pub fn hits(&self) -> usize {
        *self.shared.hits.lock().unwrap()
    }

    /// The first lines of all requests so far that contain `text`.
    pub fn requests_with(&self, text: &str) -> Vec<String> {
        self.shared.requests.lock().unwrap().iter().filter(|line| line.contains(text)).cloned().collect()
    }
}

/// Notes the request, and holds it back if that is its fault.
fn admit(shared: &Shared, head: &str) -> Option<Fault> {
    shared.requests.lock().unwrap().extend(head.lines().next().map(str::to_owned));
    let fault = decide_fault(&shared.rules, head)?;
    *shared.hits.lock().unwrap() += 1;
    if fault == Fault::Hold {
        drop(shared.healed.wait_while(shared.rules.lock().unwrap(), |rules| !rules.is_empty()).unwrap());
    }
    Some(fault)
}

fn decide_fault(rules: &Mutex<Vec<Rule>>, head: &str) -> Option<Fault> {
    let mut rules = rules.lock().unwrap();
    for rule in rules.iter_mut().filter(|rule| rule.left > 0) {
        if !(rule.applies)(head) {
            continue;
        }
        rule.seen += 1;
        if rule.seen.is_multiple_of(rule.every) {
            rule.left -= 1;
            return Some(rule.fault);
        }
    }
    None
}

/// One request for each connection: the store is asked to close after its answer.
fn converse(mut client: TcpStream, upstream: SocketAddr, shared: &Shared) -> io::Result<()> {
    let head = read_head(&mut client)?;
    let text = String::from_utf8_lossy(&head).into_owned();
    let length = find_content_length(&text).unwrap_or(0);
    // The client for Google encodes every slash and dot of a key.
    let fault = admit(shared, &percent_decode_str(&text).decode_utf8_lossy());
    let mut body = (&client).take(length);
    match fault {
        Some(Fault::ResetAt(hundredths)) => {
            let mut store = TcpStream::connect(upstream)?;
            store.write_all(&head)?;
            io::copy(&mut (&mut body).take(length * u64::from(hundredths) / 100), &mut store)?;
            return Ok(());
        }
        Some(Fault::Stall) => {
            io::copy(&mut body, &mut io::sink())?;
            // Until the other side has had enough.
            io::copy(&mut (&client), &mut io::sink())?;
            return Ok(());
        }
        Some(Fault::Refuse) => {
            io::copy(&mut body, &mut io::sink())?;
            return answer(&mut client, "501 Not Implemented", "NotImplemented");
        }
        Some(Fault::Answer(status, code)) => {
            io::copy(&mut body, &mut io::sink())?;
            return answer(&mut client, status, code);
        }
        Some(Fault::Endless) => {
            client.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")?;
            let chunk = [&b"10000\r\n"[..], &[0; 1 << 16], b"\r\n"].concat();
            loop {
                client.write_all(&chunk)?;
            }
        }
        Some(Fault::SlowDown) => {
            io::copy(&mut body, &mut io::sink())?;
            return answer(&mut client, "503 Service Unavailable", "SlowDown");
        }
        Some(Fault::TooManyRequests) => {
            io::copy(&mut body, &mut io::sink())?;
            return answer(&mut client, "429 Too Many Requests", "TooManyRequests");
        }
        Some(Fault::Expired) => {
            io::copy(&mut body, &mut io::sink())?;
            return answer(&mut client, "403 Forbidden", "ExpiredToken");
        }
        Some(Fault::ErrorInside) => {
            io::copy(&mut body, &mut io::sink())?;
            return answer(&mut client, "200 OK", "InternalError");
        }
        _ => {}
    }
    let mut store = TcpStream::connect(upstream)?;
    let end = head.len() - 2;
    store.write_all(&head[..end])?;
    store.write_all(b"Connection: close\r\n\r\n")?;
    io::copy(&mut body, &mut store)?;
    let reply_head = read_head(&mut store)?;
    let mut reply = Vec::new();
    // SeaweedFS sometimes leaves the connection open after its answer.
    let reply_length = find_reply_length(&text, &String::from_utf8_lossy(&reply_head));
    store.take(reply_length.unwrap_or(u64::MAX)).read_to_end(&mut reply)?;
    match fault {
        Some(Fault::LostAnswer) => return Ok(()),
        Some(Fault::TruncateAt(hundredths)) => reply.truncate(reply.len() * usize::from(hundredths) / 100),
        Some(Fault::FlipBit) => {
            let middle = reply.len() / 2;
            reply[middle] ^= 0x10;
        }
        Some(Fault::Slow) => std::thread::sleep(Duration::from_millis(700)),
        _ => {}
    }
    client.write_all(&reply_head)?;
    client.write_all(&reply)
}

fn find_content_length(head: &str) -> Option<u64> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    headers
        .find(|(name, _)| name.eq_ignore_ascii_case("content-length"))
        .map(|(_, value)| value.trim().parse().unwrap())
}

fn find_reply_length(request_head: &str, reply_head: &str) -> Option<u64> {
    let has_no_body = request_head.starts_with("HEAD") || reply_head.starts_with("HTTP/1.1 204");
    if has_no_body { Some(0) } else { find_content_length(reply_head) }
}

fn read_head(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") {
        stream.read_exact(&mut byte)?;
        head.push(byte[0]);
    }
    Ok(head)
}

fn answer(client: &mut TcpStream, status: &str, code: &str) -> io::Result<()> {
    let body = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>{code}</Code><Message>a fault of the test</Message></Error>"
    );
    write!(
        client,
        "HTTP/1.1 {status}\r\nContent-Type: application/xml\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}
