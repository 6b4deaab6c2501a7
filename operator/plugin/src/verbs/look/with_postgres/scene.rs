//! An accident with its temporary copies. It takes the steps of `undo` without Kubernetes.

use pgherd_loader::{
    accident::{Accident, evidence::Coverage},
    entry_id::{EntrySpan, Position},
    runner::messages::{Request, UndoRequest},
    undo::{
        needs_later_copy,
        plan::{UndoOutcome, UndoPlan},
    },
};
use tokio::sync::Mutex;

use super::{
    pod::{connect, ignore, link},
    postgres::Postgres,
    site::Site,
};
use crate::{
    cli::{Inclusion, Overrides},
    error::Result,
    verbs::look::{link::Link, runner::Runner},
};

/// A temporary copy with the moment that it shows.
type Restored = Option<(Position, Postgres)>;

pub(super) struct Scene<'a> {
    site: &'a Site,
    pub id: EntrySpan,
    min_rows: u64,
    /// From before and from after the accident.
    copies: Mutex<(Restored, Restored)>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    pub merge: bool,
    pub dry_run: bool,
    pub neighbours: Option<Inclusion>,
}

impl<'a> Scene<'a> {
    pub(super) async fn open(site: &'a Site, id: EntrySpan, min_rows: u64) -> Self {
        let look = site.open_look(&id.first.position.to_string()).await;
        Self { site, id, min_rows, copies: Mutex::new((Some((id.first.position, look)), None)) }
    }

    /// It restores its copy when that is first needed.
    pub(super) fn without_copy(site: &'a Site, id: EntrySpan) -> Self {
        Self { site, id, min_rows: u64::MAX, copies: Mutex::default() }
    }

    /// As the list shows it now.
    pub(super) async fn find_accident(&self) -> Accident {
        self.with_neighbours(None).await
    }

    pub(super) async fn with_neighbours(&self, neighbours: Option<Inclusion>) -> Accident {
        let (list, surroundings) = self.site.search(self.min_rows, Some(self.id), true).await;
        let coverage = Coverage::Known(surroundings.unwrap());
        Accident::find(&list, self.id, self.min_rows).unwrap().with_neighbours(&list, &coverage, neighbours)
    }

    pub(super) async fn undo(&self) -> Result<(UndoPlan, UndoOutcome)> {
        self.run(Flags::default()).await
    }

    pub(super) async fn merge(&self) -> Result<(UndoPlan, UndoOutcome)> {
        self.run(Flags { merge: true, ..Flags::default() }).await
    }

    pub(super) async fn undo_with_similar(&self) -> UndoOutcome {
        self.run(Flags { neighbours: Some(Inclusion::Similar), ..Flags::default() }).await.unwrap().1
    }

    pub(super) async fn undo_as_predicted(&self, merge: bool) -> Result<UndoOutcome> {
        self.run_as_predicted(merge, None).await
    }

    /// Also checks that a dry run predicts the result or the refusal.
    pub(super) async fn run_as_predicted(&self, merge: bool, neighbours: Option<Inclusion>) -> Result<UndoOutcome> {
        let flags = Flags { merge, neighbours, ..Flags::default() };
        let foreseen = self.run(Flags { dry_run: true, ..flags }).await.map(|(_, outcome)| outcome);
        let outcome = self.run(flags).await.map(|(_, outcome)| outcome);
        assert_eq!(
            foreseen.as_ref().map_err(ToString::to_string),
            outcome.as_ref().map_err(ToString::to_string),
            "the dry run"
        );
        outcome
    }

    pub(super) async fn run(&self, flags: Flags) -> Result<(UndoPlan, UndoOutcome)> {
        self.plan(flags).await?.apply().await
    }

    pub(super) async fn plan(&self, flags: Flags) -> Result<Planned> {
        let accident = self.with_neighbours(flags.neighbours).await;
        let (look, later) = &mut *self.copies.lock().await;
        let look = self.restore(look, "look", accident.start.position).await;
        let later = match needs_later_copy(&accident, flags.merge) {
            true => Some(self.restore(later, "later", accident.find_end().unwrap().position).await),
            false => None,
        };
        Planned::new(self.site, (look, later), accident, flags).await
    }

    /// A copy of the same moment is used again.
    async fn restore<'b>(&self, copy: &'b mut Restored, name: &str, moment: Position) -> &'b Postgres {
        if copy.as_ref().is_none_or(|(shown, _)| *shown != moment) {
            drop(copy.take());
            *copy = Some((moment, self.site.open_copy(name, &moment.to_string()).await));
        }
        &copy.as_ref().unwrap().1
    }
}

/// An undo whose runner waits for the user's answer.
pub(super) struct Planned {
    runner: Runner,
    _links: (Link, Option<Link>),
}

impl Planned {
    pub(super) async fn new(
        site: &Site,
        (look, later): (&Postgres, Option<&Postgres>),
        accident: Accident,
        flags: Flags,
    ) -> Result<Self> {
        let (mut runner, before) = connect(&site.live, look).await?;
        let after = match later {
            Some(later) => Some(link(&site.live, later).await?),
            None => None,
        };
        let request = UndoRequest {
            accident,
            merges: flags.merge,
            is_dry_run: flags.dry_run,
            overrides: Overrides::default(),
            before: before.access.clone(),
            after: after.as_ref().map(|link| link.access.clone()),
        };
        runner.ask::<UndoPlan>(&Request::Undo(Box::new(request)), &ignore).await?;
        Ok(Self { runner, _links: (before, after) })
    }

    pub(super) async fn apply(self) -> Result<(UndoPlan, UndoOutcome)> {
        self.runner.proceed(true, &ignore).await
    }
}
