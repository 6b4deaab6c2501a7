//! One life: its steps, and the restores at its end.

use std::collections::BTreeSet;

use fastrand::Rng;
use jiff::Timestamp;
use pgherd_agent::archive::{restorability::recovery_window::check_backups, upload::barrier::pass_archive_barrier};
use pgherd_backup::{
    create::{BackupProgress, IncrementalOptions, run_backup},
    prune::{PruneOptions, apply_prune, plan_prune},
    store::ObjectStore,
    wal::{OWNER_NAME, segment_name},
};
use pgherd_core::{
    agent_api::{BackupVerdict, Bootstrap, RecoveryTarget, RestorableWindow, WalJudge},
    backup::{
        chain::ParentChoice,
        record::{BackupLocation, StoreConfig},
        retention::RetentionPolicy,
    },
    postgres::timeline::TimelineId,
};
use pgherd_test_kit::broken_wal::{Damage, find_offered_position};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    ledger::{Content, Ledger, connect},
    script::{BatchEnd, Change, Mutant, Step, draw, draw_batches, draw_break},
    site::Site,
    stage::SharedSetup,
};
use crate::{
    restores::backup_options,
    wal_breaks::{find_next_record, recover_from},
};

/// A kept backup also keeps the rest of its chain, which has at most so many members.
const MAX_CHAIN: u32 = 3;
const SEGMENT_BYTES: u64 = 1 << 20;

pub(super) struct Life<'a> {
    stage: &'a SharedSetup,
    seed: u64,
    mutant: Option<Mutant>,
    store: ObjectStore,
    /// All its places lie below this.
    prefix: String,
    site: Site,
    ledger: Ledger,
    /// What the status shows.
    window: Option<RestorableWindow>,
    /// The keys of the present place after each look.
    ages: Vec<Vec<String>>,
    looks: u32,
}

impl<'a> Life<'a> {
    /// Panics at the first promise that is broken.
    pub(super) async fn live(stage: &'a SharedSetup, seed: u64, mutant: Option<Mutant>) {
        let prefix = format!("{seed}-{}/", mutant.map_or(0, |mutant| mutant as u8 + 1));
        let first = StoreConfig { prefix: format!("{prefix}0"), ..stage.minio.config.clone() };
        let site = Site::start(stage, Some(first), Bootstrap::Initdb, "").await;
        let (store, ledger) = (stage.minio.store().await, Ledger::default());
        let mut life =
            Self { stage, seed, mutant, store, prefix, site, ledger, window: None, ages: Vec::new(), looks: 0 };
        life.heal().await;
        let mut rng = Rng::with_seed(seed);
        let mut steps = draw(&mut rng);
        if mutant.is_none() {
            draw_break(seed, &mut steps);
            draw_batches(seed, &mut steps);
        }
        for step in steps {
            println!("life {seed}: {step:?}");
            Box::pin(life.take(step)).await;
            life.site.compare_replica().await;
        }
        Box::pin(life.restore_window(&mut rng)).await;
        life.site.stop().await;
        life.store.delete_all(&list(&life.store, &life.prefix).await).await.unwrap();
    }

    async fn take(&mut self, step: Step) {
        match step {
            Step::Change(change) => self.ledger.change(&self.site.primary, change).await,
            Step::Quiet => {
                connect(&self.site.primary, "postgres").await.execute("CHECKPOINT").await.unwrap();
                self.site.archive().await;
            }
            Step::Backup { of_replica, incremental } => self.back_up(of_replica, incremental).await,
            Step::Switchover => self.site.switch_over().await,
            Step::Restart => self.site.restart().await,
            Step::RestoreInPlace(pick) => {
                let moment = self.pick_moment(pick).await;
                self.restore_in_place(moment).await;
            }
            Step::Batch(end) => self.run_batch(end).await,
            Step::Copy(pick) => {
                let (moment, place) = (self.pick_moment(pick).await, self.open_place());
                let copy = self
                    .recover(RecoveryTarget::Time(moment.to_string()), moment, Some(place), &self.mutate(moment))
                    .await;
                std::mem::replace(&mut self.site, copy).stop().await;
                self.ledger.go_back(moment);
                self.window = None;
                self.heal().await;
            }
            Step::Retention { keep_last } => self.prune(keep_last).await,
            Step::NewPrefix => {
                let place = self.open_place();
                self.site.archive_to(place);
                self.heal().await;
            }
            Step::Expire { up_to, restart } => {
                self.store.delete_all(&self.ages[up_to % self.ages.len()]).await.unwrap();
                if restart {
                    self.site.restart().await;
                }
                self.heal().await;
            }
            Step::Break { of_object, is_last } => self.break_wal(of_object, is_last).await,
            Step::LoseObject(pick) => {
                self.site.archive().await;
                let mut keys = self.list_place().await;
                // Without its note, a break is unknown until the next test restore.
                keys.retain(|key| !key.contains("/notes/break-"));
                let key = &keys[pick * keys.len() / 1000];
                println!("life {}: loses {key}", self.seed);
                self.store.delete(key).await.unwrap();
                self.heal().await;
            }
        }
    }

    async fn restore_in_place(&mut self, moment: Timestamp) {
        self.site.restore(RecoveryTarget::Time(moment.to_string()), self.name_timeline(), &self.mutate(moment)).await;
        self.site.compare_replica().await;
        assert_eq!(Content::read(&self.site.primary).await, self.ledger.at(moment), "in place to {moment}");
        self.ledger.go_back(moment);
    }

    /// Only the replica is read, because a read on the primary would put the batch's pages into the WAL again.
    async fn run_batch(&mut self, end: BatchEnd) {
        self.site.replica().await;
        let batch = self.ledger.begin_batch(&self.site.primary).await;
        assert_eq!(Content::read(self.site.replica().await).await, self.ledger.at(Timestamp::MAX), "during a batch");
        if end == BatchEnd::Switchover {
            return self.site.switch_over().await;
        }
        let before = self.ledger.commit_batch(batch).await;
        assert_eq!(Content::read(self.site.replica().await).await, self.ledger.at(Timestamp::MAX), "after a batch");
        if end == BatchEnd::Undo {
            self.observe_window().await;
            self.restore_in_place(before).await;
        }
    }

    /// A restore of everything must fail, and the position that it offers must have every earlier row. The status then knows of the break.
    async fn break_wal(&mut self, of_object: bool, is_last: bool) {
        self.site.archive().await;
        let (before, begin) = (Timestamp::now(), find_next_record(&self.site.primary).await);
        for _ in 0..if is_last { 1 } else { 2 } {
            self.ledger.change(&self.site.primary, Change::Row).await;
            self.site.archive().await;
        }
        let (location, damage) = (self.site.location(), if of_object { Damage::Object } else { Damage::Record(begin) });
        damage.apply(&self.store, &location, &segment_name(self.site.timeline(), begin, SEGMENT_BYTES)).await;
        let message = Site::fail_to_start(self.stage, recover_from(&self.site.primary, RecoveryTarget::Latest)).await;
        self.recover(RecoveryTarget::Lsn(find_offered_position(&message)), before, None, "").await.stop().await;
        self.look().await;
        assert_eq!(self.window, None, "the window passes the break");
        self.heal().await;
    }

    fn open_place(&mut self) -> StoreConfig {
        self.ages.clear();
        StoreConfig { prefix: format!("{}{}", self.prefix, self.looks), ..self.stage.minio.config.clone() }
    }

    async fn list_place(&self) -> Vec<String> {
        list(&self.store, &format!("{}/", self.site.location().root())).await
    }

    /// Has the primary look at the store now, as it would within ten minutes.
    async fn look(&mut self) {
        self.site.archive().await;
        let before = if self.mutant == Some(Mutant::HistoriesOnce) { Some(self.list_place().await) } else { None };
        self.looks += 1;
        let agent = &self.site.primary.agent;
        check_backups(agent, BTreeSet::from([self.looks.to_string()])).await.unwrap();
        let kept = self.window.take().filter(|_| self.mutant == Some(Mutant::WindowKept));
        self.window = agent.board.status().archive.window.or(kept);
        if let Some(before) = before {
            let mut put_back = self.list_place().await;
            put_back.retain(|key| key.ends_with(".history") && !before.contains(key));
            self.store.delete_all(&put_back).await.unwrap();
        }
        let (keys, timeline) = (self.list_place().await, self.site.timeline());
        let history = (timeline.0 > 1).then(|| format!("{timeline}.history"));
        for name in history.as_deref().into_iter().chain([OWNER_NAME]) {
            assert!(keys.iter().any(|key| key.ends_with(name)), "{name} was not put back");
        }
        self.ages.push(keys);
    }

    /// After the store was harmed or changed: one full backup must be enough.
    async fn heal(&mut self) {
        self.ledger.forget_abandoned();
        self.look().await;
        if self.window.is_none() {
            self.back_up(false, false).await;
        }
    }

    /// Nothing but harm to the store may take the window away.
    async fn observe_window(&mut self) -> RestorableWindow {
        self.look().await;
        let archive = self.site.primary.agent.board.status().archive;
        self.window.clone().unwrap_or_else(|| panic!("there is no window: {archive:?}"))
    }

    async fn back_up(&mut self, of_replica: bool, incremental: bool) {
        let mut options = backup_options(if of_replica { self.site.replica().await } else { &self.site.primary });
        options.level = 1;
        options.incremental = incremental.then(|| IncrementalOptions::new(ParentChoice::Newest, MAX_CHAIN));
        let made =
            run_backup(options, watch::Sender::new(BackupProgress::default()), CancellationToken::new()).await.unwrap();
        println!("life {}: made {} {:?}", self.seed, made.record.id, made.kind);
        assert!(
            pass_archive_barrier(&self.site.primary.agent).await.unwrap().archived,
            "the barrier of {}",
            made.record.id
        );
        self.observe_window().await;
        let check = check_backups(&self.site.primary.agent, BTreeSet::from([self.looks.to_string()])).await.unwrap();
        assert_eq!(check.verdicts[&made.record.id], BackupVerdict::Recovers, "a new backup");
    }

    async fn prune(&mut self, keep_last: u32) {
        let before = self.observe_window().await.backups;
        let options = PruneOptions {
            policy: RetentionPolicy { keep_last: Some(keep_last), keep_for: None },
            pinned: BTreeSet::new(),
            doomed: BTreeSet::new(),
            damaged: BTreeSet::new(),
            now: Timestamp::now(),
            ..PruneOptions::default()
        };
        let location = self.site.location();
        let plan = plan_prune(&self.store, &location, &options).await.unwrap();
        apply_prune(&self.store, &location, &options, &plan).await.unwrap();
        self.assert_no_wal_before_the_backups().await;
        self.ledger.forget_abandoned();
        let after = self.observe_window().await.backups;
        assert!(after >= before.min(keep_last), "retention left {after} of {before} backups");
        assert!(after <= keep_last + MAX_CHAIN, "retention to {keep_last} backups left {after}");
    }

    /// With the limit on the number of backups, this bounds the bucket's size.
    async fn assert_no_wal_before_the_backups(&self) {
        let hex = |digits: &str| u64::from_str_radix(digits, 16).unwrap();
        let ids = self.store.list_dirs(&format!("{}/base/", self.site.location().root())).await.unwrap();
        // An id ends with the two halves of the backup's start.
        let start = |id: &String| id.split('-').skip(2).fold(0, |lsn, half| (lsn << 32) + hex(half));
        let oldest = ids.iter().map(start).min();
        let oldest =
            oldest.unwrap_or_else(|| panic!("the store has no backup, but the status shows {:?}", self.window));
        for key in self.list_place().await {
            let Some(name) = key.rsplit('/').next().and_then(|name| name.strip_suffix(".zst")) else { continue };
            if key.contains("/wal/") && name.len() == 24 {
                let end = (hex(&name[8..16]) << 32) + (hex(&name[16..]) + 1) * SEGMENT_BYTES;
                assert!(end > oldest, "{key} stays, although the backups {ids:?} begin after it");
            }
        }
    }

    async fn pick_moment(&mut self, pick: usize) -> Timestamp {
        let window = self.observe_window().await;
        self.ledger.pick_moment(window.earliest_time.parse().unwrap(), window.end.unwrap().time.parse().unwrap(), pick)
    }

    /// Restores to a moment of the window and to both its ends. Everything is archived, so its end has the last commit.
    async fn restore_window(&mut self, rng: &mut Rng) {
        let moment = self.pick_moment(rng.usize(..1000)).await;
        let RestorableWindow { earliest_time, end, .. } = self.window.clone().unwrap();
        let end = end.unwrap();
        let ends = [
            RecoveryTarget::Time(end.time.clone()),
            RecoveryTarget::Time(end.time),
            RecoveryTarget::Lsn(end.lsn),
            RecoveryTarget::Latest,
        ];
        for (target, time, mutation) in [
            (RecoveryTarget::Time(moment.to_string()), moment, self.mutate(moment)),
            (RecoveryTarget::Time(earliest_time.clone()), earliest_time.parse().unwrap(), String::new()),
            (rng.choice(ends).unwrap(), Timestamp::MAX, String::new()),
        ] {
            self.recover(target, time, None, &mutation).await.stop().await;
        }
    }

    /// A new cluster from the store alone, which must hold what the ledger has for `time`.
    async fn recover(
        &self,
        target: RecoveryTarget,
        time: Timestamp,
        place: Option<StoreConfig>,
        mutation: &str,
    ) -> Site {
        println!("life {}: recovers to {target:?}", self.seed);
        let from = BackupLocation { cluster: self.site.location(), backup_id: String::new() };
        let copy = Site::start(
            self.stage,
            place,
            Bootstrap::Recovery {
                from,
                target: target.clone(),
                timeline: self.name_timeline(),
                judge: WalJudge::default(),
            },
            mutation,
        )
        .await;
        assert_eq!(Content::read(&copy.primary).await, self.ledger.at(time), "recovered to {target:?}");
        copy
    }

    /// Only a mutant names a timeline.
    fn name_timeline(&self) -> Option<TimelineId> {
        (self.mutant == Some(Mutant::PresentTimeline)).then(|| self.site.timeline())
    }

    /// What the mutant tells PostgreSQL for a recovery to this moment.
    fn mutate(&self, moment: Timestamp) -> String {
        let timeline = format!("-c recovery_target_timeline={}", self.site.timeline().0);
        match self.mutant {
            Some(Mutant::NewestTimeline) => timeline,
            Some(Mutant::TimeToPostgres) => {
                format!(
                    "{timeline} -c recovery_target_lsn= -c 'recovery_target_time={}'",
                    moment.strftime("%F %T%.6f+00")
                )
            }
            _ => String::new(),
        }
    }
}

async fn list(store: &ObjectStore, prefix: &str) -> Vec<String> {
    store.list(prefix).await.unwrap().into_iter().map(|(key, _)| key).collect()
}
