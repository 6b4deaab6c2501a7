//! What each cluster can do next.

use pgherd_core::{backup::strays::find_strays, postgres::timeline::TimelineId};

use super::{
    Takeover,
    state::{ArchiveScan, IN_BACKUP, IN_SEGMENT, Newcomer, OLD, State, TakeoverStage, Timeline, Write},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    AwaitAnswer,
    /// The owner is replaced only if it is still the one that the newcomer has read.
    SuccessorIsCreateOnly,
    /// A newcomer answers liveness probes from its takeover on, also if a late write of `current.json` names another cluster.
    NewOwnerAnswers,
    /// After the takeover, the newcomer starts over if the archive has changed.
    LookAgain,
    HistoryBeforeServing,
    SkipStrays,
    CheckOwnerBeforeWrite,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// This newcomer makes its next request.
    Advance(usize),
    /// The same, after the owner has paused for as long as the newcomer waits.
    AdvanceDuringPause(usize),
    Crash(usize),
    /// The old cluster checks the owner, and sends a write.
    Send(Write),
    Arrive,
}

impl Action {
    pub(crate) fn list(state: &State) -> impl Iterator<Item = Self> {
        let writes =
            [Write::Segment, Write::History(2), Write::History(3), Write::SecondBackup, Write::DeleteFirstBackup];
        let may_send = state.under_way.is_none() && state.writes_left > 0;
        let of_newcomers = (0..2).flat_map(|index| [Self::Advance(index), Self::AdvanceDuringPause(index)]);
        // The two newcomers are alike, so it is enough that the first one can crash.
        of_newcomers
            .chain([Self::Crash(0), Self::Arrive])
            .chain(writes.into_iter().filter(move |_| may_send).map(Self::Send))
    }
}

impl Takeover {
    fn keeps(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    /// None if the action is not possible in this state.
    pub(crate) fn step(&self, mut state: State, action: Action) -> Option<State> {
        match action {
            Action::Advance(index) => self.advance(&mut state, index)?,
            Action::AdvanceDuringPause(index)
                if state.newcomers[index].stage == TakeoverStage::AwaitSilence && state.owner != index =>
            {
                state.has_paused[state.owner] = true;
                state.newcomers[index].stage = TakeoverStage::ReplaceOwner;
            }
            Action::Crash(index) if !state.has_crashed && !state.newcomers[index].is_refused => {
                // After its history, the data directory may not be complete yet.
                (state.has_crashed, state.has_paused[index]) = (true, true);
                state.newcomers[index] = Newcomer::default();
            }
            Action::Send(Write::DeleteFirstBackup) if !state.has_second_backup => return None,
            Action::Send(write) if state.owner == OLD || !self.keeps(Rule::CheckOwnerBeforeWrite) => {
                (state.under_way, state.writes_left) = (Some(write), state.writes_left - 1);
            }
            Action::Arrive => arrive(state.under_way.take()?, &mut state)?,
            _ => return None,
        }
        // Three takeovers are one for each newcomer, and one that is repeated.
        (state.origin <= 3).then_some(state)
    }

    fn advance(&self, state: &mut State, index: usize) -> Option<()> {
        let mut own = Some(state.newcomers[index]).filter(|own| !own.is_refused)?;
        own.stage = match own.stage {
            TakeoverStage::Preflight => {
                (own.origin, own.look) = (state.origin, self.look(state));
                own.commits = own.look.commits;
                if state.owner == index { TakeoverStage::ReplaceOwner } else { TakeoverStage::AwaitSilence }
            }
            TakeoverStage::AwaitSilence if self.keeps(Rule::AwaitAnswer) && self.owner_answers(state)? => {
                own = Newcomer { is_refused: true, ..Newcomer::default() };
                TakeoverStage::AwaitSilence
            }
            TakeoverStage::AwaitSilence => TakeoverStage::ReplaceOwner,
            TakeoverStage::ReplaceOwner if own.origin != state.origin && self.keeps(Rule::SuccessorIsCreateOnly) => {
                TakeoverStage::Preflight
            }
            TakeoverStage::ReplaceOwner => {
                state.displaced_living |= state.owner != index && !state.has_paused[state.owner];
                (state.owner, state.origin, own.origin) = (index, state.origin + 1, state.origin + 1);
                TakeoverStage::WriteRecord
            }
            TakeoverStage::WriteRecord => {
                state.named = index;
                TakeoverStage::LookAgain
            }
            TakeoverStage::LookAgain
                if self.keeps(Rule::LookAgain) && (own.look, own.origin) != (self.look(state), state.origin) =>
            {
                TakeoverStage::Preflight
            }
            TakeoverStage::LookAgain => TakeoverStage::UploadHistory,
            TakeoverStage::UploadHistory
                if state.timelines[own.timeline()].is_some() && self.keeps(Rule::HistoryBeforeServing) =>
            {
                TakeoverStage::Preflight
            }
            TakeoverStage::UploadHistory => {
                state.timelines[own.timeline()].get_or_insert(Timeline { origin: own.origin, commits: own.commits });
                TakeoverStage::Serving
            }
            TakeoverStage::Serving => {
                state.serving_owner().filter(|_| state.owner == index)?;
                let commit = 4 << index;
                state.timelines[own.timeline()].as_mut()?.commits |= commit;
                (own.commits, state.promised, state.named) = (own.commits | commit, state.promised | commit, index);
                TakeoverStage::Serving
            }
        };
        state.newcomers[index] = if own.stage == TakeoverStage::Preflight { Newcomer::default() } else { own };
        Some(())
    }

    /// Whether an owner that does not pause refuses a liveness probe. None while that depends on its next step, which it makes within the wait.
    fn owner_answers(&self, state: &State) -> Option<bool> {
        match state.newcomers.get(state.owner).map(|owner| owner.stage) {
            // Its data tells it that the record is about it, whichever UID that has.
            None | Some(TakeoverStage::Serving) => Some(true),
            Some(TakeoverStage::WriteRecord | TakeoverStage::LookAgain | TakeoverStage::UploadHistory) => None,
            // It restores again, which can take longer than the wait.
            Some(_) => Some(self.keeps(Rule::NewOwnerAnswers) || state.named == state.owner),
        }
    }

    pub(crate) fn look(&self, state: &State) -> ArchiveScan {
        let present =
            || (0..).zip(state.timelines).filter_map(|(number, timeline)| Some((TimelineId(number), timeline?)));
        let strays = find_strays(present().map(|(id, it)| (id, Vec::from_iter((it.origin > 0).then_some(it.origin)))));
        let usable = present().filter(|(id, _)| !(self.keeps(Rule::SkipStrays) && strays.contains(id)));
        let (followed, commits) = usable.last().map_or((0, 0), |(id, timeline)| (id.0 as usize, timeline.commits));
        ArchiveScan { followed, commits, highest: state.timelines.iter().rposition(Option::is_some).unwrap_or(0) }
    }
}

fn arrive(write: Write, state: &mut State) -> Option<()> {
    let newest = state.timelines.iter_mut().flatten().rfind(|timeline| timeline.origin == 0)?;
    let commits = match write {
        Write::Segment => IN_SEGMENT,
        Write::SecondBackup => IN_BACKUP,
        Write::History(_) | Write::DeleteFirstBackup => 0,
    };
    newest.commits |= commits;
    let promoted = *newest;
    if state.owner == OLD {
        state.promised |= commits;
    }
    match write {
        Write::Segment => {}
        Write::History(number) => _ = state.timelines[number].get_or_insert(promoted),
        Write::SecondBackup => state.has_second_backup = true,
        Write::DeleteFirstBackup => state.has_first_backup = false,
    }
    Some(())
}
