//! Connections through a relay, with real sockets on several loopback addresses.

use pgherd_core::relay::EndpointState::{self, NotReady, Ready, Silent};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::{JoinHandle, yield_now},
};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(60);

/// One listener stands for all servers. The address at which it was reached tells them apart.
struct Bench {
    servers: TcpListener,
    target: Target,
}

impl Bench {
    async fn new() -> Self {
        let servers = TcpListener::bind("0.0.0.0:0").await.unwrap();
        let target = Target::new("shop-rw", "web", servers.local_addr().unwrap().port());
        Self { servers, target: Target { host: at(1).to_string(), ..target } }
    }

    /// Every connection has seen the new endpoints when this returns.
    async fn list(&self, endpoints: Option<&[(u8, EndpointState)]>) {
        let states = endpoints.map(|all| all.iter().map(|(number, state)| (at(*number), *state)).collect());
        self.target.endpoints.send_replace(states.map(Endpoints));
        yield_now().await;
    }

    async fn connect(&self) -> (TcpStream, JoinHandle<()>) {
        let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(relay.local_addr().unwrap()).await.unwrap();
        (client, tokio::spawn(forward(relay.accept().await.unwrap().0, self.target.clone())))
    }

    async fn accept_at(&self, number: u8) -> TcpStream {
        let (server, _) = timeout(TIMEOUT, self.servers.accept()).await.unwrap().unwrap();
        assert_eq!(server.local_addr().unwrap().ip(), at(number));
        server
    }
}

fn at(number: u8) -> IpAddr {
    IpAddr::from([127, 0, 0, number])
}

async fn assert_open(client: &mut TcpStream, server: &mut TcpStream) {
    client.write_u8(1).await.unwrap();
    assert_eq!(timeout(TIMEOUT, server.read_u8()).await.unwrap().unwrap(), 1);
    server.write_u8(2).await.unwrap();
    assert_eq!(timeout(TIMEOUT, client.read_u8()).await.unwrap().unwrap(), 2);
}

async fn assert_closed(stream: &mut TcpStream) {
    assert_eq!(timeout(TIMEOUT, stream.read_u8()).await.unwrap().unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
}

async fn assert_reset(stream: &mut TcpStream) {
    assert_eq!(timeout(TIMEOUT, stream.read_u8()).await.unwrap().unwrap_err().kind(), io::ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn a_connection_stays_open_until_another_server_is_ready() {
    let bench = Bench::new().await;
    bench.list(Some(&[(2, Ready)])).await;
    let (mut client, mut server) = (bench.connect().await.0, bench.accept_at(2).await);
    for endpoints in [None, Some(&[][..]), Some(&[(2, Silent), (3, NotReady)]), Some(&[(2, NotReady), (3, Ready)])] {
        bench.list(endpoints).await;
        assert_open(&mut client, &mut server).await;
    }
    bench.list(Some(&[(3, Ready)])).await;
    assert_reset(&mut client).await;
}

#[tokio::test]
async fn a_client_that_is_blocked_in_an_upload_gets_an_error_when_its_server_is_replaced() {
    let bench = Bench::new().await;
    bench.list(Some(&[(2, Ready)])).await;
    let (mut client, _unread) = (bench.connect().await.0, bench.accept_at(2).await);
    let block = [0; 1 << 16];
    while timeout(RETRY_PAUSE, client.write_all(&block)).await.is_ok() {}
    bench.list(Some(&[(3, Ready)])).await;
    timeout(TIMEOUT, async { while client.write_all(&block).await.is_ok() {} }).await.unwrap();
}

#[tokio::test]
async fn a_new_client_waits_for_a_server_and_one_that_has_left_does_not_reach_it() {
    let bench = Bench::new().await;
    bench.list(Some(&[(2, NotReady)])).await;
    let (mut impatient, task) = bench.connect().await;
    impatient.write_u8(9).await.unwrap();
    drop(impatient);
    timeout(WAIT_TIMEOUT / 2, task).await.unwrap().unwrap();
    let (mut client, _) = bench.connect().await;
    yield_now().await;
    bench.list(Some(&[(3, Ready)])).await;
    assert_open(&mut client, &mut bench.accept_at(3).await).await;
}

#[tokio::test]
async fn a_client_does_not_wait_for_ever() {
    let bench = Bench::new().await;
    bench.list(Some(&[])).await;
    let (mut client, task) = bench.connect().await;
    tokio::time::pause();
    timeout(TIMEOUT, task).await.unwrap().unwrap();
    tokio::time::resume();
    assert_closed(&mut client).await;
}

#[tokio::test]
async fn without_the_api_server_a_client_goes_through_the_service_and_is_protected_afterwards() {
    let bench = Bench::new().await;
    let (mut client, mut server) = (bench.connect().await.0, bench.accept_at(1).await);
    assert_open(&mut client, &mut server).await;
    bench.list(Some(&[(2, Ready)])).await;
    assert_open(&mut client, &mut server).await;
    bench.list(Some(&[(3, Ready)])).await;
    assert_reset(&mut client).await;
}

#[tokio::test]
async fn poolers_take_turns_and_only_the_clients_of_a_silent_one_are_disconnected() {
    let bench = Bench::new().await;
    bench.list(Some(&[(2, Ready), (3, Ready)])).await;
    let (mut first, _silent) = (bench.connect().await.0, bench.accept_at(2).await);
    let (mut second, mut server) = (bench.connect().await.0, bench.accept_at(3).await);
    bench.list(Some(&[(2, Silent), (3, Ready)])).await;
    assert_reset(&mut first).await;
    assert_open(&mut second, &mut server).await;
    drop(second);
    assert_closed(&mut server).await;
}
