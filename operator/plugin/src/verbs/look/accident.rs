//! The entries of the list that have one id: those of one transaction, or of one burst of drops. Pure.

use serde_json::Value;

use crate::{entry_id::EntryId, json::Fields};

pub(super) struct Accident {
    pub id: EntryId,
    /// Objects as `pgherd list-losses` prints them. There is at least one, and all are in the same database.
    pub losses: Vec<Value>,
}

impl Accident {
    pub(super) fn find(list: &[Value], id: EntryId) -> Option<Self> {
        let text = id.to_string();
        let losses: Vec<Value> =
            list.iter().filter(|loss| loss["id"] == text || loss["burstId"] == text).cloned().collect();
        (!losses.is_empty()).then_some(Self { id, losses })
    }

    /// A table that one transaction truncates and fills again is usually routine, so it counts only if the list has nothing else.
    pub(super) fn find_last(list: &[Value]) -> Option<Self> {
        let last = list.iter().rfind(|loss| loss["isRefilled"] != true).or(list.last())?;
        Self::find(list, last.given("burstId").unwrap_or(last.text("id")).parse().ok()?)
    }

    pub(super) fn newest(&self) -> &Value {
        self.losses.last().unwrap_or(&Value::Null)
    }

    pub(super) fn is_burst(&self) -> bool {
        self.newest()["burstId"] == self.id.to_string()
    }

    /// Sentences about what the moment before this id lacks.
    pub(super) fn list_warnings(&self) -> Vec<String> {
        if !self.is_burst() {
            let burst = self.losses.iter().find_map(|loss| loss.given("burstId"));
            let warn = |burst| {
                format!(
                    "This entry is part of the burst {burst}, which may have dropped keys, indexes or policies before it. Use that id to get those back too."
                )
            };
            return burst.map(warn).into_iter().collect();
        }
        let warn = |loss: &Value| {
            format!(
                "What was written to {} during the burst is missing. The look before {} has it.",
                loss.text("table"),
                loss.text("id")
            )
        };
        self.losses.iter().filter(|loss| loss["isWrittenInBurst"] == true).map(warn).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_accident_is_a_whole_burst_and_no_routine_reload() {
        let list = [
            json!({"id": "1:0/20", "burstId": "1:0/10"}),
            json!({"id": "1:0/30", "burstId": "1:0/10", "table": "items", "isWrittenInBurst": true}),
            json!({"id": "1:0/40", "isRefilled": true}),
        ];
        let last = Accident::find_last(&list).unwrap();
        assert_eq!((last.id.to_string().as_str(), &last.losses[..]), ("1:0/10", &list[..2]));
        assert_eq!(
            last.list_warnings(),
            ["What was written to items during the burst is missing. The look before 1:0/30 has it."]
        );
        assert!(
            Accident::find(&list, "1:0/20".parse().unwrap()).unwrap().list_warnings()[0].contains("the burst 1:0/10")
        );
        assert_eq!(Accident::find_last(&list[2..]).unwrap().losses, list[2..]);
    }
}
