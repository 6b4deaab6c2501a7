//! Which suite runs which faults. Each fault is in one part of `make test-long`, and CI runs a few of them too.

use crate::registry::Fault;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Suite {
    /// The faults of `make test`.
    Main,
    /// The faults of `make test-more`.
    More,
    Primary,
    ControlPlane,
    Succession,
    Disks,
    Surroundings,
    Changes,
    Store,
    SlowNode,
}

const MAIN: [&str; 2] = ["pods-deleted-in-turn-off", "power-cut-single"];
const MORE: [&str; 4] = ["agent-stopped", "power-cut-off", "primary-isolated", "rollout"];

impl Suite {
    pub(crate) fn has(self, fault: &Fault) -> bool {
        match self {
            Self::Main => MAIN.contains(&fault.name),
            Self::More => MORE.contains(&fault.name),
            part => find_long_part(fault) == Some(part),
        }
    }
}

fn find_long_part(fault: &Fault) -> Option<Suite> {
    Some(match fault.number.parse().ok()? {
        1..=13 => Suite::Primary,
        14..=19 | 45 | 46 => Suite::ControlPlane,
        20..=30 | 63 | 64 | 68 => Suite::Succession,
        31..=34 | 66 | 67 => Suite::Disks,
        35..=42 | 62 => Suite::Surroundings,
        43 | 44 | 56..=61 | 65 => Suite::Changes,
        47..=53 => Suite::Store,
        69 => Suite::SlowNode,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;
    use crate::registry::all;

    #[test]
    fn every_fault_is_in_a_part_of_the_long_tests() {
        let makefile = std::fs::read_to_string(pgherd_e2e::kubectl::root().join("Makefile")).unwrap();
        let parts = makefile.lines().find_map(|line| line.strip_prefix("FAULT_PARTS := ")).unwrap();
        for fault in all() {
            let part = find_long_part(&fault).and_then(|suite| suite.to_possible_value());
            let is_run = part.is_some_and(|part| parts.split(' ').any(|name| name == part.get_name()));
            assert!(is_run, "{} is in no part that FAULT_PARTS of the Makefile names", fault.name);
        }
    }

    #[test]
    fn the_faults_of_ci_exist() {
        for name in MAIN.into_iter().chain(MORE) {
            assert!(all().iter().any(|fault| fault.name == name), "there is no fault {name}");
        }
    }
}
