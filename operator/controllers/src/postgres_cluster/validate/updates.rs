//! When instances may restart for a change: `spec.updates`.

use pgherd_core::{backup::schedule::Schedule, cluster::rollout::window::Window, quantity::parse_spec_duration};
use pgherd_crds::{
    PostgresClusterSpec,
    v1alpha1::postgres_cluster::{UpdateStrategy, UpdateWindow},
};

use super::Problems;

/// `spec.updates` with its defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidatedUpdates {
    pub strategy: UpdateStrategy,
    /// A rollout switches over even if that loses unlogged rows or logical slots.
    pub always_switches_over: bool,
    windows: Vec<UpdateWindow>,
}

impl ValidatedUpdates {
    /// The times at which a rollout may begin; none: always.
    #[must_use]
    pub fn windows(&self) -> Vec<Window> {
        self.windows.iter().filter_map(|window| parse_window(window).ok()).collect()
    }
}

fn parse_window(window: &UpdateWindow) -> Result<Window, (&'static str, String)> {
    let opens = Schedule::parse(&window.schedule, window.time_zone.as_deref());
    let opens = opens.map_err(|error| ("schedule", error.to_string()))?;
    let lasts = parse_spec_duration(&window.duration).map_err(|error| ("duration", error.to_string()))?;
    Ok(Window { opens, lasts })
}

pub(super) fn validate_updates(spec: &PostgresClusterSpec, problems: &mut Problems) -> ValidatedUpdates {
    let updates = spec.updates.clone().unwrap_or_default();
    let always_switches_over = updates.always_switches_over();
    let windows = updates.windows.unwrap_or_default();
    for (index, window) in windows.iter().enumerate() {
        if let Err((field, why)) = parse_window(window) {
            problems.add(format!("spec.updates.windows[{index}].{field}"), why);
        }
    }
    ValidatedUpdates { strategy: updates.strategy.unwrap_or_default(), always_switches_over, windows }
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::{validate, validated};

    #[test]
    fn a_window_that_never_opens_is_refused_by_its_field() {
        let spec = |window: &str| format!("{{instances: 1, storage: {{size: 1Gi}}, updates: {{windows: [{window}]}}}}");
        let good = validated(&spec("{schedule: 0 2 * * 6, duration: 4h, timeZone: Europe/Berlin}"));
        assert_eq!(good.updates.windows().len(), 1);
        for (window, field) in [
            ("{schedule: 0 2 30 2 *, duration: 4h}", "spec.updates.windows[0].schedule: "),
            ("{schedule: 0 2 * * 6, duration: 4h, timeZone: Berlin}", "spec.updates.windows[0].schedule: timeZone"),
            ("{schedule: 0 2 * * 6, duration: long}", "spec.updates.windows[0].duration: "),
        ] {
            let said = validate(&spec(window)).unwrap_err().to_string();
            assert!(said.starts_with(field), "{said}");
        }
    }
}
