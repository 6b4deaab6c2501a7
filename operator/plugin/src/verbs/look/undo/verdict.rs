//! Decides whether the old rows of one table can be put back without harm. Pure.

use serde_json::Value;

use crate::{
    error::{Error, Result},
    json::Fields,
    verbs::look::count_rows,
};

/// What the WAL says that the accident did to one table.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Damage {
    pub is_truncated: bool,
    pub deleted: i64,
    pub updated: i64,
}

/// How the rows that the accident has touched compare with the table now, key by key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Survey {
    /// The table has a key, or is empty.
    is_comparable: bool,
    /// The rows from the look.
    pub staged: i64,
    /// No row has their key.
    missing: i64,
    /// The row with their key is different, and the accident has written it.
    overwritten: i64,
    /// The row with their key is different, and was written after the accident.
    changed: i64,
    /// Some keys are missing after an update, and the accident has written rows with other keys.
    has_new_keys: bool,
}

impl Survey {
    /// Reads the answer of `survey` in `rows.sql`.
    pub(super) fn parse(answer: &Value) -> Self {
        let [staged, missing, overwritten, changed] =
            ["staged", "missing", "overwritten", "changed"].map(|field| answer.number(field).unwrap_or_default());
        Self {
            is_comparable: answer["isComparable"] == true,
            staged,
            missing,
            overwritten,
            changed,
            has_new_keys: answer["hasNewKeys"] == true,
        }
    }
}

/// What an undo does with the rows of one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub inserted: i64,
    pub reverted: i64,
    /// Somebody has changed or deleted these rows since the accident, so they stay as they are.
    pub changed_since: i64,
}

pub(super) fn decide(table: &str, damage: Damage, survey: Survey) -> Result<Counts> {
    let Survey { missing, overwritten: reverted, changed, .. } = survey;
    let removed = if damage.is_truncated { survey.staged } else { damage.deleted };
    Err(Error::Refused(if !survey.is_comparable && survey.staged > 0 {
        format!("{table} has no primary key and is not empty, so its old rows can't be matched with the present ones.")
    } else if survey.has_new_keys {
        format!(
            "the accident may have changed keys in {table}, so its old rows can't be matched with the present ones."
        )
    } else if removed == 0 {
        return Ok(Counts { inserted: 0, reverted, changed_since: changed + missing });
    } else if missing > removed {
        format!(
            "further rows of {table} were deleted since, and they can't be told from those that the accident deleted."
        )
    } else if missing < removed && changed > 0 {
        format!(
            "for {} of {table}, the key is now in use by another row. Whatever referred to the old row would then refer to the new one. \
             Give the new rows other keys, and repeat the undo.",
            count_rows(changed.min(removed - missing))
        )
    } else {
        return Ok(Counts { inserted: missing, reverted, changed_since: changed });
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_deletes_and_updates_in_one_table_exactly_the_deleted_rows_must_be_missing() {
        let judge = |missing, changed| {
            let survey = Survey {
                is_comparable: true,
                staged: 10,
                missing,
                overwritten: 10 - missing - changed,
                changed,
                has_new_keys: false,
            };
            decide("t", Damage { is_truncated: false, deleted: 4, updated: 6 }, survey)
                .map_err(|error| error.to_string())
        };
        assert_eq!(judge(4, 1), Ok(Counts { inserted: 4, reverted: 5, changed_since: 1 }));
        assert!(judge(5, 0).unwrap_err().contains("were deleted since"));
        assert!(judge(3, 2).unwrap_err().contains("for 1 row of t, the key is now in use"));
    }
}
