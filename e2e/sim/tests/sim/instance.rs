//! A container of an instance: the real agent, with its control loop, steps, Lease, admission and API, over a simulated PostgreSQL. Of its tasks only
//! the fencer, which is a process of its own, and the proof that the disk works are restated here.

use std::{
    net::IpAddr,
    os::unix::net::UnixDatagram,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use pgherd_agent::{
    archive::upload::backlog_count::keep_counting,
    base::{clock::Boottime, identity::Identity, layout::Layout, status_board::Board},
    leadership::{
        admission::watch::keep_admission,
        keep::{keep_renewing, watch_register},
    },
    lease::{
        failsafe_acks::FailsafeAcks,
        fencer::{Fencer, Heartbeat, parse_heartbeat},
        holding::Lease,
        kubernetes::KubernetesRegister,
        store::RegisterStore,
    },
    observe::{sampling::keep_sampling, slowness::keep_watching},
    process::control_loop,
    state::{
        agent::{Agent, Readers},
        server::Server as KnownServer,
    },
    steps::stop,
};
use pgherd_core::{
    agent_api::{InstanceConfig, Phase, UnloggedReport},
    cluster::register::MemberId,
};
use tokio::{sync::watch, time::sleep};

use crate::{
    api::{Caller, client},
    archive::keep_archiving,
    archive_reader::Reader,
    mutants::{Mutant, Unsealed, forget_failsafe_acks},
    peers::Peers,
    postgres::Postgres,
    restores::complete_restores,
    scope::{Scope, node_of},
    server::Server,
    slowness::{fence_when_slow, keep_proving_the_disk, note_end},
    tails::{Tails, keep_saving},
    trace::note,
    volume::{Volume, has_room},
    world::World,
};

/// Exit code after a fencing.
pub(crate) const EXIT_FENCED: u8 = 75;

pub(crate) struct Instance {
    pub(crate) world: Arc<World>,
    pub(crate) number: u64,
    pub(crate) pod: String,
    pub(crate) uid: String,
    pub(crate) ip: IpAddr,
    pub(crate) scope: Arc<Scope>,
    pub(crate) agent: Arc<Agent>,
    pub(crate) volume: Arc<Volume>,
    server: Arc<Server>,
    ended: watch::Sender<Option<u8>>,
}

thread_local! {
    static MEMBERS: AtomicU64 = const { AtomicU64::new(0) };
}

/// In the order in which they are made: a run is to repeat itself.
fn name_member() -> MemberId {
    MEMBERS.with(|members| MemberId(format!("member-{}", members.fetch_add(1, Ordering::SeqCst))))
}

/// The next run counts from the beginning.
pub(crate) fn forget_members() {
    MEMBERS.with(|members| members.store(0, Ordering::SeqCst));
}

impl Instance {
    /// Starts a container of a pod.
    pub(crate) fn start(
        world: &Arc<World>,
        pod: &str,
        uid: &str,
        ordinal: u32,
        ip: IpAddr,
        config: watch::Receiver<Arc<InstanceConfig>>,
    ) -> Arc<Self> {
        let number = world.next_number();
        let (run, volume) = (world.folder.path().join(number.to_string()), world.volume(ordinal));
        std::fs::create_dir_all(&run).unwrap();
        std::fs::create_dir_all(&volume.folder).unwrap();
        let wal_volume = Some(volume.wal_mount()).filter(|mount| mount.exists());
        let layout =
            Layout { pgdata: volume.pgdata(), volume: volume.folder.clone(), wal_volume, run, ..Layout::pod() };
        let identity = Identity {
            pod: pod.to_owned(),
            pod_uid: uid.to_owned(),
            namespace: "web".to_owned(),
            boot_nonce: format!("boot-{number}"),
            address: None,
        };
        let scope = Scope::new(node_of(ordinal));
        let caller = Arc::new(Caller { name: format!("agent {pod}"), node: scope.node, ..Caller::default() });
        let register = Arc::new(KubernetesRegister::new(client(world, &caller), "web", "shop"));
        let watched = Arc::clone(&register);
        scope.spawn(async move { watched.watch().await });
        let store: Box<dyn RegisterStore> =
            if world.mutant.seals() { Box::new(register) } else { Box::new(Unsealed::new(register)) };
        let socket = UnixDatagram::bind(layout.fencer_socket()).unwrap();
        socket.set_nonblocking(true).unwrap();
        let fencer = Fencer::at(&layout.fencer_socket());
        let peers = Arc::new(Peers { world: Arc::clone(world), node: scope.node, pod: pod.to_owned() });
        let lease = Lease::new(&identity, &config, store, FailsafeAcks::open(&volume.folder), peers, fencer);
        let server = Arc::new(Server::new(world, pod, &scope, &layout, config.clone()));
        let (board, known) = (Board::new(&identity), KnownServer::new(Arc::clone(&server) as _));
        let tails = Box::new(Tails { world: Arc::clone(world), volume: Arc::clone(&volume) });
        let readers = Readers { archive: Box::new(Reader { server: Arc::clone(&server) }), tails };
        let mut agent = Agent::new(identity, layout, config, board, lease, known, readers);
        (agent.name_member, agent.has_room) = (name_member, has_room);
        // All images sort text alike.
        agent.board.update(|status| status.stale_collations = Some(Vec::new()));
        agent.board.update(|status| status.health.unlogged = Some(UnloggedReport::NOTHING));
        let agent = Arc::new(agent);
        let instance = Arc::new(Self {
            world: Arc::clone(world),
            number,
            pod: pod.to_owned(),
            uid: uid.to_owned(),
            ip,
            scope: Arc::clone(&scope),
            agent: Arc::clone(&agent),
            volume,
            server,
            ended: watch::Sender::new(None),
        });
        scope.spawn(watch_register(Arc::clone(&agent)));
        scope.spawn(keep_renewing(Arc::clone(&agent)));
        scope.spawn(keep_sampling(Arc::clone(&agent)));
        scope.spawn(keep_admission(Arc::clone(&agent)));
        scope.spawn(keep_watching(Arc::clone(&agent)));
        if world.mutant == Mutant::FencesWhenSlow {
            scope.spawn(fence_when_slow(Arc::clone(&instance)));
        }
        scope.spawn(keep_saving(Arc::clone(&agent)));
        let counting = Arc::clone(&agent);
        scope.spawn(async move { keep_counting(&counting).await });
        if agent.config().store.is_some() {
            scope.spawn(keep_archiving(Arc::clone(&instance)));
            scope.spawn(complete_restores(Arc::clone(&instance)));
        }
        if !world.mutant.keeps_failsafe_acks() {
            scope.spawn(forget_failsafe_acks(agent));
        }
        let (disk, main, fencing) = (Arc::clone(&instance), Arc::clone(&instance), Arc::clone(&instance));
        scope.spawn(async move { keep_proving_the_disk(&disk, &disk.volume, ordinal).await });
        scope.spawn(async move { main.run().await });
        scope.spawn(async move { fencing.keep_fencing(&socket).await });
        instance
    }

    /// `pgherd agent-main`, once its tasks run.
    async fn run(&self) {
        while !self.volume.lock(self.number) {
            self.agent.board.set_phase(Phase::Waiting, "another container still uses the volume");
            sleep(Duration::from_millis(500)).await;
        }
        control_loop::run(&self.agent).await;
        stop::shut_down(&self.agent).await;
        self.end(0);
    }

    /// The container ends, whatever runs in it.
    pub(crate) fn end(&self, code: u8) {
        if self.ended.borrow().is_some() {
            return;
        }
        note(format!("container {} of {} ends with {code}", self.number, self.pod));
        if let Some(server) = self.server() {
            server.kill();
        }
        self.volume.unlock(self.number);
        self.ended.send_replace(Some(code));
        self.scope.kill();
    }

    pub(crate) fn was_fenced(&self) -> bool {
        *self.ended.borrow() == Some(EXIT_FENCED)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.ended.borrow().is_some()
    }

    pub(crate) fn server(&self) -> Option<Arc<Postgres>> {
        self.server.process()
    }

    /// What the server was started with of the parameter that needs a restart.
    pub(crate) fn shared_buffers(&self) -> Option<String> {
        self.server.started_with()
    }

    /// Restates the supervisor's loop: whatever queued up is read before the deadline is judged.
    async fn keep_fencing(&self, socket: &UnixDatagram) {
        let mut deadline: Option<Boottime> = None;
        let mut buffer = [0_u8; 64];
        loop {
            while let Ok(length) = socket.recv(&mut buffer) {
                match parse_heartbeat(&buffer[..length]) {
                    Some(Heartbeat::Arm(until)) => deadline = Some(until),
                    Some(Heartbeat::Disarm) => deadline = None,
                    None => {}
                }
            }
            let due = deadline.is_some_and(|deadline| Boottime::now() >= deadline);
            if due && self.world.mutant.fences() {
                return self.fence();
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// The supervisor kills everything in the container.
    pub(crate) fn fence(&self) {
        note(format!("{} fences itself", self.pod));
        if let Some(server) = self.server() {
            note_end(&self.world, &server);
        }
        self.end(EXIT_FENCED);
    }
}
