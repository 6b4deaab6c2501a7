//! The takeover of an archive as a model, with one old cluster and two newcomers. Every request to the store is a step of its own, so
//! each cluster can pause between any two of them, and one newcomer can crash there. See docs/developers/decisions.md, no. 7.
//!
//! Only one thing is assumed about time: a cluster that never pauses answers a liveness probe before the newcomer's wait ends.

mod state;
mod steps;

use stateright::{Checker, Model, Property};

use self::{
    state::{State, TakeoverStage},
    steps::{Action, Rule},
};

const STAYS: &str = "a cluster that has never paused is not displaced";
const FOLLOWED: &str = "a recovery follows the timeline of the owner that serves";
const COMMITS: &str = "the owner that serves has every commit that an owner has archived";
const BACKUP: &str = "the owner that serves has a backup on its history";

/// The protocol, perhaps without one of its rules.
struct Takeover {
    without: Option<Rule>,
}

impl Model for Takeover {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::new()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend(Action::list(state));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.step(*state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(STAYS, |_, state: &State| !state.displaced_living),
            Property::always(FOLLOWED, |model: &Self, state: &State| {
                let followed = || state.timelines[model.look(state).followed].map(|timeline| timeline.origin);
                state.serving_owner().is_none_or(|owner| followed() == Some(owner.origin))
            }),
            Property::always(COMMITS, |_, state: &State| {
                state.serving_owner().is_none_or(|owner| state.promised & !owner.commits == 0)
            }),
            Property::always(BACKUP, |_, state: &State| {
                state.serving_owner().is_none_or(|owner| state.has_backup_for(owner.commits))
            }),
            Property::sometimes("a newcomer serves after a second takeover and a crash", |_, state: &State| {
                state.has_crashed
                    && state.serving_owner().is_some()
                    && state.newcomers.iter().all(|it| it.stage == TakeoverStage::Serving)
            }),
            Property::sometimes("a newcomer is refused", |_, state: &State| {
                state.newcomers.iter().any(|it| it.is_refused)
            }),
        ]
    }
}

#[test]
fn no_order_of_steps_breaks_a_promise() {
    let checker = Takeover { without: None }.checker().spawn_dfs().join();
    println!("{} states", checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn each_rule_is_needed() {
    for (rule, broken) in [
        (Rule::AwaitAnswer, STAYS),
        (Rule::SuccessorIsCreateOnly, STAYS),
        (Rule::NewOwnerAnswers, STAYS),
        (Rule::LookAgain, COMMITS),
        (Rule::HistoryBeforeServing, FOLLOWED),
        (Rule::SkipStrays, FOLLOWED),
        (Rule::CheckOwnerBeforeWrite, BACKUP),
    ] {
        let until = stateright::HasDiscoveries::AnyOf([broken].into());
        let checker = Takeover { without: Some(rule) }.checker().finish_when(until).spawn_bfs().join();
        assert!(checker.discovery(broken).is_some(), "without {rule:?}, it still holds that {broken}");
    }
}
