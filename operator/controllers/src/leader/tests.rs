//! The election against an API server in memory, on a paused clock.

use std::sync::{Arc, Mutex};

use http::{Method, Request, Response, StatusCode};
use kube::client::Body;
use serde_json::{Value, json};

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn lease(holder: &str, version: &str, seconds: i32) -> Lease {
    let spec = json!({"holderIdentity": holder, "leaseDurationSeconds": seconds});
    serde_json::from_value(json!({"metadata": {"resourceVersion": version}, "spec": spec})).unwrap()
}

fn seen(holder: &str) -> Seen {
    Seen::update(None, &lease(holder, "1", 5), 5 * SECOND)
}

#[test]
fn a_free_lease_is_taken_and_our_own_renewed() {
    assert_eq!(evaluate(&seen(""), "me", 5 * SECOND), LeaseAction::Take);
    assert_eq!(evaluate(&seen("me"), "me", 5 * SECOND), LeaseAction::Renew);
}

#[test]
fn anothers_lease_is_waited_for_until_it_did_not_change_for_its_duration() {
    for (written, waited) in [(5, 5), (20, 20), (-1, 5), (3600, 40)] {
        let seen = Seen::update(None, &lease("other", "1", written), SECOND);
        assert_eq!(evaluate(&seen, "me", waited * SECOND), LeaseAction::Wait);
        assert_eq!(evaluate(&seen, "me", (waited + 1) * SECOND), LeaseAction::Take);
    }
}

#[test]
fn any_change_of_the_lease_starts_the_wait_anew() {
    let same = Seen::update(Some(&seen("other")), &lease("other", "1", 5), 9 * SECOND);
    assert_eq!(same.expires, 10 * SECOND);
    let renewed = Seen::update(Some(&same), &lease("other", "2", 5), 9 * SECOND);
    assert_eq!(renewed.expires, 14 * SECOND);
}

#[test]
fn a_lease_is_looked_at_the_moment_it_runs_out_and_not_in_a_hurry_after_that() {
    let taken_at = 5 * SECOND + LEASE;
    assert_eq!(next_look(None, taken_at), LOOK);
    assert_eq!(next_look(Some(&seen("other")), taken_at - SECOND), LOOK);
    assert_eq!(next_look(Some(&seen("other")), taken_at - LOOK / 5), LOOK / 5);
    assert_eq!(next_look(Some(&seen("other")), taken_at), LOOK);
}

#[test]
fn a_process_of_the_same_pod_that_started_anew_is_somebody_else() {
    assert_eq!(evaluate(&seen("pod/old"), "pod/new", 6 * SECOND), LeaseAction::Wait);
}

/// How long a request travels, and how long its answer does.
type Delays = Box<dyn FnMut() -> (Duration, Duration) + Send>;

/// An API server that holds one Lease.
struct Server {
    lease: Option<Value>,
    writes: u64,
    delays: Delays,
}

impl Server {
    fn start() -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { lease: None, writes: 0, delays: after(Duration::from_millis(5)) }))
    }

    fn answer(&mut self, method: &Method, body: &[u8]) -> (StatusCode, Value) {
        let refuse =
            |code: StatusCode, reason| (code, json!({"status": "Failure", "reason": reason, "code": code.as_u16()}));
        if method == Method::GET {
            let found = self.lease.clone().map(|lease| (StatusCode::OK, lease));
            return found.unwrap_or_else(|| refuse(StatusCode::NOT_FOUND, "NotFound"));
        }
        let mut lease: Value = serde_json::from_slice(body).unwrap();
        if self
            .lease
            .as_ref()
            .is_some_and(|known| known["metadata"]["resourceVersion"] != lease["metadata"]["resourceVersion"])
        {
            return refuse(StatusCode::CONFLICT, "Conflict");
        }
        self.writes += 1;
        lease["metadata"]["resourceVersion"] = json!(self.writes.to_string());
        self.lease = Some(lease.clone());
        (StatusCode::OK, lease)
    }
}

fn after(delay: Duration) -> Delays {
    Box::new(move || (delay, Duration::ZERO))
}

fn connect(server: &Arc<Mutex<Server>>) -> Client {
    let server = Arc::clone(server);
    let service = tower::service_fn(move |request: Request<Body>| {
        let (server, method) = (Arc::clone(&server), request.method().clone());
        // A request that was sent takes effect even if its sender gives up.
        tokio::spawn(async move {
            let body = request.into_body().collect_bytes().await.unwrap();
            let (there, back) = (server.lock().unwrap().delays)();
            sleep(there).await;
            let (code, answer) = server.lock().unwrap().answer(&method, &body);
            sleep(back).await;
            Response::builder().status(code).body(Body::from(answer.to_string().into_bytes())).unwrap()
        })
    });
    Client::new(service, "default")
}

/// Starts a pod whose process begins anew whenever it has lost the lead. Returns all the processes that it has had.
fn start_pod(server: &Arc<Mutex<Server>>, name: &'static str) -> Arc<Mutex<Vec<Leadership>>> {
    let (client, processes) = (connect(server), Arc::new(Mutex::new(Vec::new())));
    let started = Arc::clone(&processes);
    tokio::spawn(async move {
        for number in 0..u32::MAX {
            let leadership = Leadership::default();
            started.lock().unwrap().push(leadership.clone());
            let mut elector = Elector::new(client.clone(), "default", "lead", format!("{name}/{number}"), leadership);
            elector.acquire().await;
            elector.hold().await;
            elector.release().await;
        }
    });
    processes
}

fn leads(pod: &Mutex<Vec<Leadership>>) -> bool {
    pod.lock().unwrap().iter().any(Leadership::holds)
}

#[tokio::test(start_paused = true)]
async fn the_leader_stays_while_every_answer_takes_three_seconds_and_its_lease_is_short_again_afterwards() {
    let server = Server::start();
    let first = start_pod(&server, "first");
    sleep(SECOND).await;
    let second = start_pod(&server, "second");
    let seconds = || server.lock().unwrap().lease.as_ref().unwrap()["spec"]["leaseDurationSeconds"].clone();
    sleep(10 * SECOND).await;
    assert_eq!(seconds(), 5);

    server.lock().unwrap().delays = after(3 * SECOND);
    sleep(10 * SECOND).await;
    for _ in 0..600 {
        assert!(leads(&first) && !leads(&second));
        sleep(SECOND / 2).await;
    }
    assert_eq!((first.lock().unwrap().len(), seconds()), (1, json!(20)), "it has never begun anew");

    server.lock().unwrap().delays = after(Duration::from_millis(5));
    sleep(30 * SECOND).await;
    assert_eq!((leads(&first), seconds()), (true, json!(5)));
}

#[tokio::test(start_paused = true)]
async fn two_operators_never_lead_at_once_however_the_delays_change() {
    let (server, mut random) = (Server::start(), fastrand::Rng::with_seed(1));
    let pods = [start_pod(&server, "first"), start_pod(&server, "second")];
    for _ in 0..100 {
        let (longest_ms, lost_percent) = (random.choice([10, 10, 1_500, 3_000, 6_000]).unwrap(), random.u8(0..40));
        let mut random_delays = random.fork();
        server.lock().unwrap().delays = Box::new(move || {
            let mut draw =
                || if random_delays.u8(0..200) < lost_percent { 60_000 } else { random_delays.u64(0..longest_ms) };
            (Duration::from_millis(draw()), Duration::from_millis(draw()))
        });
        for _ in 0..random.u32(10..200) {
            sleep(SECOND / 5).await;
            assert!(!(leads(&pods[0]) && leads(&pods[1])));
        }
    }
    assert!(pods.iter().all(|pod| pod.lock().unwrap().len() > 2), "the lead has changed several times");
}

#[tokio::test(start_paused = true)]
async fn writes_wait_while_the_process_does_not_lead_and_reads_do_not() {
    let (server, leadership) = (Server::start(), Leadership::default());
    let api: Api<Lease> = Api::default_namespaced(leadership.guard_writes(&connect(&server)));
    assert_eq!(api.get_opt("any").await.unwrap(), None);
    let (params, any) = (PostParams::default(), lease("", "", 5));
    let mut write = pin!(api.create(&params, &any));
    assert!(timeout(60 * SECOND, &mut write).await.is_err());
    assert_eq!(server.lock().unwrap().writes, 0);
    leadership.lead_until(leadership.elapsed() + SECOND);
    write.await.unwrap();
}
