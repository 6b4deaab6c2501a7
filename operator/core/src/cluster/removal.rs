//! Whether the volume claims or the data directory of an instance may be deleted (I7). The operator and the agent both ask here, right
//! before each deletion. Only what the user asks for by name is exempt: `deletionPolicy: Delete`, and a restore in place.
//!
//! Another instance must hold the primary role and serve. That alone does not show that it has every commit, so a data directory also needs
//! a proof about its content, from [`commits`]. A whole volume holds more than a data directory, so [`volumes`] adds further conditions.
//! [`expiry`] decides on the only whole cluster that may go: a restored copy whose `keepFor` is over.
//! [`superseded`] decides for a standby, which has no holder.

pub mod commits;
pub mod expiry;
pub mod superseded;
pub mod volumes;

use self::commits::SafeToDelete;
use super::register::Register;

/// Why the data stays.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// The instance is the primary, or was the last one.
    #[error("it has the primary's data")]
    Primary,
    /// No other instance has shown that it has everything.
    #[error("no other instance serves as primary")]
    NoPrimary,
    /// An election may need it.
    #[error("the primary role is moving")]
    Moving,
    /// It is the only copy of the data of before a major upgrade.
    #[error("it is needed for a rollback of the last upgrade")]
    NeededForRollback,
    /// Its report leaves out what the other checks need.
    #[error("its agent is too old to tell whether the volume has data that exists nowhere else")]
    AgentOutdated,
    /// The primary is no copy of this data.
    #[error("it holds data that is not known to belong to this database")]
    OtherDatabase,
    /// The primary is no copy of what this folder holds.
    #[error("its folder {0} may hold commits that exist nowhere else")]
    KeptFolder(String),
    /// The primary lacks commits of this data directory, and no other copy of them is known.
    #[error("it may have commits that are saved nowhere else")]
    Unsaved,
    /// The primary has changed, and the instance has not compared its WAL with the new one's.
    #[error("it has not rejoined since the primary changed, so it may have commits that the primary lacks")]
    Uncompared,
    /// The primary has everything, but on a volume that goes with its pod.
    #[error("a volume claim of {0}, the primary, is being deleted, so the primary is no lasting copy")]
    PrimaryDeleted(String),
    /// The archive would have a gap for good.
    #[error("it holds WAL that is not archived yet")]
    Unarchived,
    /// The instance does not answer, or has not looked since the primary changed.
    #[error("it has not reported yet whether it holds WAL that is not archived")]
    Uncounted,
}

/// Whether the data of `pod` may go. `register` was just read, and `serving` is the pod that just answered as a primary of this database.
///
/// # Errors
/// [`RemovalError`] says why not.
pub fn decide_removal(register: &Register, serving: Option<&str>, pod: &str) -> Result<(), RemovalError> {
    let holder = register.holder.as_ref().ok_or(RemovalError::NoPrimary)?;
    if holder.pod == pod {
        return Err(RemovalError::Primary);
    }
    if register.kept().is_some_and(|kept| kept.pod == pod) {
        return Err(RemovalError::NeededForRollback);
    }
    if register.released || serving != Some(holder.pod.as_str()) {
        return Err(RemovalError::NoPrimary);
    }
    if register.state().is_moving() {
        return Err(RemovalError::Moving);
    }
    Ok(())
}

/// Whose data a data directory holds, as far as its files tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// Its system identifier.
    pub system_id: Option<String>,
    /// The system identifier that it had before a major upgrade.
    pub upgraded_from: Option<String>,
}

impl Lineage {
    /// It is proven to be the register's database, in this major version or on the other side of an upgrade (I18).
    #[must_use]
    pub fn belongs_to(&self, register: &Register) -> bool {
        let is_present =
            register.system_id.is_some() && [&self.system_id, &self.upgraded_from].contains(&&register.system_id);
        is_present || self.system_id.as_deref().is_some_and(|id| register.is_former(id))
    }
}

/// Allows a data directory of `pod` to go if [`decide_removal`] does, the primary serves the same database, and no commit is lost with it.
///
/// # Errors
/// [`RemovalError`] says why it has to stay.
pub fn decide_directory_removal(
    register: &Register,
    serving: Option<&str>,
    pod: &str,
    lineage: &Lineage,
    _commits: SafeToDelete,
) -> Result<(), RemovalError> {
    decide_removal(register, serving, pod)?;
    if lineage.belongs_to(register) { Ok(()) } else { Err(RemovalError::OtherDatabase) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn decide(field: &str, value: Value, serving: Option<&str>, pod: &str) -> Result<(), RemovalError> {
        let mut register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-0", "podUid": "u"}});
        register[field] = value;
        decide_removal(&serde_json::from_value(register).unwrap(), serving, pod)
    }

    #[test]
    fn data_goes_only_while_another_instance_is_the_holder_and_serves() {
        let settled = |serving, pod| decide("released", json!(false), serving, pod);
        assert_eq!(settled(Some("c-0"), "c-1"), Ok(()));
        assert_eq!(settled(Some("c-0"), "c-0"), Err(RemovalError::Primary));
        assert_eq!(settled(Some("c-1"), "c-0"), Err(RemovalError::Primary));
        assert_eq!(settled(None, "c-1"), Err(RemovalError::NoPrimary));
        assert_eq!(settled(Some("c-2"), "c-1"), Err(RemovalError::NoPrimary), "a former primary proves nothing");
    }

    #[test]
    fn a_data_directory_goes_only_if_it_is_proven_to_be_of_the_same_database() {
        let register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-0", "podUid": "u"}, "systemId": "7",
            "upgrade": {"version": 17, "term": 1, "formerSystemId": "6"}});
        let register: Register = serde_json::from_value(register).unwrap();
        let decide = |system_id: Option<&str>, upgraded_from: Option<&str>| {
            let lineage =
                Lineage { system_id: system_id.map(Into::into), upgraded_from: upgraded_from.map(Into::into) };
            let commits = commits::prove_safe_to_delete(commits::Whereabouts::Served).unwrap();
            decide_directory_removal(&register, Some("c-0"), "c-1", &lineage, commits)
        };
        assert_eq!(decide(Some("7"), None), Ok(()));
        assert_eq!(decide(Some("6"), None), Ok(()), "it is from before the upgrade");
        assert_eq!(decide(Some("8"), Some("7")), Ok(()), "its upgrade was given up");
        assert_eq!(decide(Some("8"), None), Err(RemovalError::OtherDatabase));
        assert_eq!(decide(None, None), Err(RemovalError::OtherDatabase));
        assert!(!Lineage::default().belongs_to(&Register::default()));
    }

    #[test]
    fn data_stays_while_the_register_may_need_it() {
        let with = |field, value| decide(field, value, Some("c-0"), "c-1").unwrap_err();
        assert_eq!(with("holder", Value::Null), RemovalError::NoPrimary);
        assert_eq!(with("released", json!(true)), RemovalError::NoPrimary);
        assert_eq!(with("sealTerm", json!(3)), RemovalError::Moving);
        assert_eq!(with("handover", json!({"reason": "drain"})), RemovalError::Moving);
        let upgrade = json!({"version": 17, "kept": {"member": "m", "pod": "c-1"}});
        assert_eq!(with("upgrade", upgrade), RemovalError::NeededForRollback);
    }
}
