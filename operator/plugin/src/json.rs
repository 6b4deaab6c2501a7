//! Reads the objects of Kubernetes and of other projects, and the answers of programs, as free JSON. A missing field reads as empty.

use jiff::Timestamp;
use serde_json::Value;

/// Fields by a path with dots, such as `spec.holderIdentity`.
pub(crate) trait Fields {
    fn at(&self, path: &str) -> &Value;

    fn text(&self, path: &str) -> &str {
        self.at(path).as_str().unwrap_or_default()
    }

    /// A text that is not empty.
    fn given(&self, path: &str) -> Option<&str> {
        Some(self.text(path)).filter(|text| !text.is_empty())
    }

    fn number(&self, path: &str) -> Option<i64> {
        self.at(path).as_i64()
    }

    fn time(&self, path: &str) -> Option<Timestamp> {
        self.given(path)?.parse().ok()
    }

    fn items(&self, path: &str) -> &[Value] {
        self.at(path).as_array().map_or(&[], Vec::as_slice)
    }

    fn name(&self) -> &str {
        self.text("metadata.name")
    }

    /// The condition of this type, if it has this status.
    fn condition(&self, type_: &str, status: &str) -> Option<&Value> {
        self.items("status.conditions").iter().find(|found| found["type"] == type_ && found["status"] == status)
    }
}

impl Fields for Value {
    fn at(&self, path: &str) -> &Value {
        path.split('.').fold(self, |value, key| &value[key])
    }
}
