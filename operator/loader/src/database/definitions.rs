//! Creates the objects of the new database, in transactions that are small enough for the primary's table of locks. An object that
//! can't be created is named, and left out with all that needs it.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::load::Load;
use crate::{
    LoadError,
    schema::{CreationStage, Definition, Encoding, Facts, Object, Plan},
};

pub(super) struct Definer<'a> {
    load: &'a Load<'a>,
    objects: &'a [Object],
    facts: &'a Facts,
    plan: Plan<'a>,
    encoding: &'a Encoding,
    /// One foreign key or trigger can lock so many partitions.
    partitions: u64,
    /// The numbers of the objects that were created ahead of their stage.
    created: HashSet<i64>,
    /// The numbers of the objects that are left out.
    skipped: HashSet<i64>,
    failures: Vec<String>,
}

impl<'a> Definer<'a> {
    pub(super) fn new(
        load: &'a Load<'a>,
        objects: &'a [Object],
        facts: &'a Facts,
        encoding: &'a Encoding,
        partitions: u64,
    ) -> Self {
        let (plan, created, skipped) = (Plan::new(objects, facts), HashSet::new(), HashSet::new());
        Self { load, objects, facts, plan, encoding, partitions, created, skipped, failures: Vec::new() }
    }

    /// Sentences about the objects that have failed since the last call.
    pub(super) fn take_failures(&mut self) -> Vec<String> {
        std::mem::take(&mut self.failures)
    }

    /// The names of the objects that are left out.
    pub(super) fn list_skipped(&self) -> BTreeSet<String> {
        self.objects.iter().filter(|object| self.skipped.contains(&object.id)).map(Object::describe).collect()
    }

    pub(super) async fn run_stage(&mut self, step: &'static str, stage: CreationStage) -> Result<(), LoadError> {
        let is_due = |object: &&Object| object.stage == stage && !self.created.contains(&object.id);
        let due: Vec<&Object> = self.objects.iter().filter(is_due).collect();
        self.load.begin_step(step, due.len() as u64);
        let size = self.load.shares().count_batch(if stage == CreationStage::AfterRows { self.partitions } else { 0 });
        for batch in due.chunks(size) {
            self.load.await_turn().await;
            let batch: Vec<&Object> = batch.iter().copied().filter(|object| !self.skip_if_orphaned(object)).collect();
            let definitions: Vec<Definition> = batch.iter().map(|object| self.plan.build_definition(object)).collect();
            let session = self.load.open_writer().await?;
            if session.attempt(&self.render(stage, &definitions)).await?.is_some() {
                for (object, definition) in batch.iter().zip(definitions) {
                    if !self.skip_if_orphaned(object)
                        && let Some(why) = session.attempt(&self.render(stage, &[definition])).await?
                    {
                        self.note_failure(object, &why);
                    }
                }
            }
            self.load.advance(batch.len() as u64);
        }
        Ok(())
    }

    /// Builds the indexes that run no code of their owners. These need no sandbox, so several sessions can share them.
    pub(super) async fn build_plain_indexes(&mut self) -> Result<(), LoadError> {
        let mut by_table = BTreeMap::<i64, Vec<&Object>>::new();
        for index in self.objects.iter().filter(|object| self.facts.is_plain_index(object)) {
            let needed: Vec<&Object> = self.plan.list_dependencies(index).collect();
            let are_there =
                needed.iter().all(|it| it.stage == CreationStage::BeforeRows && !self.skipped.contains(&it.id));
            if let Some(table) = needed.iter().find(|it| it.is(&["TABLE", "MATERIALIZED VIEW"])).filter(|_| are_there) {
                by_table.entry(table.id).or_default().push(index);
            }
        }
        let (load, tables) = (self.load, Vec::from_iter(by_table.into_values()));
        load.begin_step("building indexes", tables.iter().map(|indexes| indexes.len() as u64).sum());
        // Few tables may be large ones, and each then gets a session of its own.
        let size = load.shares().count_batch(0).min(tables.len() / 32 + 1);
        let built = load.share_out(tables.chunks(size), async |tables: &[Vec<&Object>]| {
            let (session, mut built) = (load.open_writer().await?, Vec::new());
            for index in tables.iter().flatten() {
                load.await_turn().await;
                let sql = self.plan.build_definition(index).render_alone();
                // An index that fails here is tried again in its stage, which names it.
                if session.attempt(&self.render_plainly(&sql)).await?.is_none() {
                    built.push(index.id);
                }
                load.advance(1);
            }
            Ok(built)
        });
        let built = built.await?;
        self.created.extend(built);
        Ok(())
    }

    /// A sentence for each materialized view whose refresh needs another server.
    pub(super) fn describe_remote_views(&self) -> Vec<String> {
        let describe = |view: &Object| {
            format!("pgherd leaves {} empty if it can't read the foreign tables of that view.", view.describe())
        };
        self.list_remote_views().into_iter().map(describe).collect()
    }

    /// Returns a sentence for each view that stays empty because of a foreign table. Any other view that stays empty is a failure.
    pub(super) async fn refresh_views(&mut self) -> Result<Vec<String>, LoadError> {
        let views = self.objects.iter().filter(|view| !self.skipped.contains(&view.id));
        let mut due: Vec<(&Object, Definition)> =
            views.filter_map(|view| Some((view, self.plan.build_refresh(view)?))).collect();
        self.load.begin_step("refreshing materialized views", due.len() as u64);
        // A function can read a view that the dump lists later.
        let failed = loop {
            let (mut failed, count) = (Vec::new(), due.len());
            for (view, refresh) in due {
                self.load.await_turn().await;
                let statements = self.render(CreationStage::AfterRows, std::slice::from_ref(&refresh));
                match self.load.open_writer().await?.attempt(&statements).await? {
                    Some(why) => failed.push((view, refresh, why)),
                    None => self.load.advance(1),
                }
            }
            if failed.len() == count {
                break failed;
            }
            due = failed.into_iter().map(|(view, refresh, _)| (view, refresh)).collect();
        };
        let (remote, mut foreseen) = (self.list_remote_views(), Vec::new());
        for (view, _, why) in failed {
            let list = if remote.iter().any(|it| it.id == view.id) { &mut foreseen } else { &mut self.failures };
            list.push(format!("pgherd leaves {} empty, because its refresh has failed: {why}.", view.describe()));
        }
        Ok(foreseen)
    }

    fn list_remote_views(&self) -> Vec<&'a Object> {
        let mut remote = HashSet::new();
        for object in self.objects {
            if object.kind == "FOREIGN TABLE" || object.dependencies.iter().any(|id| remote.contains(id)) {
                remote.insert(object.id);
            }
            // A partitioned table can have foreign partitions.
            if object.kind == "TABLE ATTACH" && remote.contains(&object.id) {
                remote.extend(&object.dependencies);
            }
        }
        self.objects.iter().filter(|view| remote.contains(&view.id) && self.facts.is_filled_view(view)).collect()
    }

    /// True if the object needs one that is left out, and so is left out too.
    fn skip_if_orphaned(&mut self, object: &Object) -> bool {
        let is_orphaned = object.dependencies.iter().any(|id| self.skipped.contains(id));
        if is_orphaned {
            self.skipped.insert(object.id);
        }
        is_orphaned
    }

    fn note_failure(&mut self, object: &Object, why: &str) {
        // The dump does not say to which extension the object of such a grant or policy belongs.
        let is_of_extension =
            self.plan.list_dependencies(object).count() < object.dependencies.len() || object.dependencies.is_empty();
        let lacks_extension = self.objects.iter().any(|it| it.kind == "EXTENSION" && self.skipped.contains(&it.id));
        let is_consequence = object.stage != CreationStage::BeforeRows && is_of_extension && lacks_extension;
        self.skipped.insert(object.id);
        if is_consequence {
            return;
        }
        let mut lost = HashSet::from([object.id]);
        let is_lost = |other: &&Object| other.dependencies.iter().any(|id| lost.contains(id)) && lost.insert(other.id);
        let dependents = self.objects.iter().filter(is_lost).filter(|other| !other.is_attribute());
        let names: Vec<String> = dependents.map(Object::describe).collect();
        let more =
            if names.is_empty() { String::new() } else { format!(" These objects need it: {}.", names.join(", ")) };
        // The sandbox has named the object already.
        let why = why.strip_prefix(&format!("{}: ", object.describe())).unwrap_or(why);
        self.failures.push(format!("pgherd can't create {}: {why}.{more}", object.describe()));
    }

    /// One transaction with these definitions.
    fn render(&self, stage: CreationStage, definitions: &[Definition]) -> String {
        if stage == CreationStage::Last {
            return self.render_plainly(&definitions.iter().map(Definition::render_alone).collect::<String>());
        }
        let sandbox = self.load.name_sandbox();
        let call = sandbox.render_call(definitions, self.encoding);
        format!("BEGIN; {} {call} {} COMMIT", sandbox.render_opening(), sandbox.render_closing())
    }

    fn render_plainly(&self, statements: &str) -> String {
        if statements.is_ascii() { statements.to_owned() } else { self.encoding.render_statements(statements) }
    }
}
