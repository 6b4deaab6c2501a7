//! The memory guard's fast thread: it measures, pauses the sessions, and ends the victims. It must never wait for the other threads.

use std::{
    hint::black_box,
    io,
    sync::mpsc::TryRecvError,
    thread,
    time::{Duration, Instant},
};

use nix::sys::signal::Signal;
use pgherd_core::postgres::memory_guard::{Client, ClientKind, Memory, Pace, Pause, Relief, Victims};

use super::{
    Helpers, ProcessInventory, RENEW_EVERY, RENEW_WITH_ROOM_EVERY, brakes::Brakes, measure, paused::Paused, send,
};
use crate::postgres::memory::is_at_work;

/// What the thread remembers between two measurements. Times count from its start.
struct Watch {
    inventory: ProcessInventory,
    /// When that inventory was asked for.
    asked_at: Duration,
    next_inventory: NextInventory,
    victims: Victims,
    pause: Pause,
    paused: Paused,
}

#[derive(Clone, Copy)]
enum NextInventory {
    /// The last one has arrived at this time.
    NotAsked(Duration),
    AskedAt(Duration),
}

/// Ends the clients that must yield, until one of the other threads has ended.
pub(super) fn watch(inventory: ProcessInventory, helpers: &Helpers, brakes: &mut Brakes<'_>) -> io::Result<()> {
    let (began, mut pace) = (Instant::now(), Pace::default());
    let mut watch = Watch {
        inventory,
        asked_at: Duration::ZERO,
        next_inventory: NextInventory::NotAsked(Duration::ZERO),
        victims: Victims::default(),
        pause: Pause::default(),
        paused: Paused::new(),
    };
    loop {
        let is_new = match helpers.inventories.try_recv() {
            Ok(newer) => {
                watch.accept(newer, began.elapsed());
                true
            }
            Err(TryRecvError::Empty) => false,
            Err(TryRecvError::Disconnected) => return Ok(()),
        };
        let has_braked = brakes.hand_over(&mut watch.paused)?;
        // No victim is chosen from an inventory that was made with more room.
        if watch.inventory.memory.is_tight() {
            // A client that is gone frees nothing more. The memory is measured afterwards, so that it does not count there either.
            watch.inventory.processes.clients.retain(|client| send(client.pid, None).unwrap_or(true));
        }
        let (memory, now) = (measure(&watch.inventory.group, &watch.inventory.processes)?, began.elapsed());
        let was_paused = watch.pause.is_on();
        let ended = watch.relieve(memory, now)?;
        pace.note(memory, now);
        if was_paused || has_braked {
            pace.hurry(now);
        }
        // The brakes must be ready before the sessions continue.
        let threshold = watch.pause.threshold(memory).filter(|_| pace.is_hurried(now));
        if !brakes.request(&watch.inventory, threshold, is_new || has_braked) {
            return Ok(());
        }
        if !watch.pause.is_on() {
            watch.paused = Paused::new();
        }
        if ended.into_iter().any(|victim| helpers.reports.send((victim, memory)).is_err()) {
            return Ok(());
        }
        if watch.is_inventory_due(memory, now) {
            watch.next_inventory = NextInventory::AskedAt(now);
            if helpers.requests.send(()).is_err() {
                return Ok(());
            }
        }
        thread::park_timeout(pace.decide_interval(memory, now));
    }
}

impl Watch {
    fn accept(&mut self, inventory: ProcessInventory, now: Duration) {
        if inventory.memory.is_tight() {
            // This choice has no effect, but it keeps the code of a real one in memory.
            let full = Memory { used: inventory.memory.limit, ..inventory.memory };
            black_box(Victims::default().choose(full, &inventory.processes.clients, Duration::ZERO));
        }
        if let NextInventory::AskedAt(time) = self.next_inventory {
            self.asked_at = time;
        }
        (self.inventory, self.next_inventory) = (inventory, NextInventory::NotAsked(now));
    }

    fn is_inventory_due(&self, memory: Memory, now: Duration) -> bool {
        let NextInventory::NotAsked(arrived_at) = self.next_inventory else { return false };
        let every = if memory.is_tight() { RENEW_EVERY } else { RENEW_WITH_ROOM_EVERY };
        memory.outdates(self.inventory.memory)
            || self.pause.began_after(self.asked_at)
            || now.saturating_sub(arrived_at) >= every
    }

    /// Sends the signals that this measurement calls for, and returns the new victims.
    fn relieve(&mut self, memory: Memory, now: Duration) -> io::Result<Vec<Client>> {
        let processes = &self.inventory.processes;
        self.pause = self.pause.decide_start(memory, now);
        if self.pause.is_on() {
            // This comes first, because every millisecond counts until the sessions have stopped.
            self.paused.stop(&processes.list_sessions())?;
        }
        let has_sizes = self.pause.may_rely_on(memory, self.inventory.memory, self.asked_at);
        let mut ended = Vec::new();
        if has_sizes {
            for victim in self.victims.choose(memory, &processes.clients, now) {
                ended.extend(send(victim.pid, Some(choose_signal(victim)))?.then_some(victim));
            }
        }
        if self.pause.is_on() {
            let ending = self.victims.list_ending(&processes.clients, now);
            self.paused.release(&ending)?;
            self.paused.release(&processes.servers)?;
            let relief = if !has_sizes {
                Relief::Measuring
            } else if !ended.is_empty() || ending.into_iter().any(is_at_work) {
                Relief::Ending
            } else {
                Relief::Nothing
            };
            self.pause = self.pause.decide_end(memory, relief, now);
        }
        Ok(ended)
    }
}

/// Cancelling only the query would be unsafe. A cancel that arrives during the commit ends the wait for the replicas, and the client is
/// then told of a commit that a failover could lose.
fn choose_signal(victim: Client) -> Signal {
    if victim.kind == ClientKind::Program { Signal::SIGKILL } else { Signal::SIGTERM }
}
