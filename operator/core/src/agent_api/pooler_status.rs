//! What a pooler tells the operator.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// `GET` returns a [`PoolerStatus`].
pub const POOLER_STATUS_PATH: &str = "/v1/pooler";
/// `POST` with the name of another pooler's pod returns a [`Reach`].
pub const REACH_PATH: &str = "/v1/reach";

/// The state of one pooler pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PoolerStatus {
    /// The pod that answers.
    pub pod: String,
    /// What its PgBouncer has made of the user's parameters.
    pub parameters: ParameterRecord,
    /// Why PgBouncer can't use the certificate of `tlsSecretRef`.
    pub certificate_fault: Option<String>,
    /// The pools whose clients have been waiting for a minute.
    pub full_pools: BTreeSet<PoolName>,
}

/// PgBouncer has one pool for each pair of a role and a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say everything")]
pub struct PoolName {
    pub database: String,
    pub role: String,
}

/// Whether a pooler can open a connection to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reach {
    /// The other pod's node accepts or refuses the connection.
    Answers,
    /// It has answered before, and is silent now.
    Silent,
    /// It has never answered, which a NetworkPolicy can cause too.
    Unknown,
}

/// What PgBouncer has made of the user's parameters. The operator keeps this in the poolers' ConfigMap, so that a later pod starts with the
/// same values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ParameterRecord {
    /// The last value of each parameter that PgBouncer has accepted.
    pub accepted: BTreeMap<String, String>,
    /// The parameters whose wanted value it refuses.
    pub refused: BTreeMap<String, RefusedParameter>,
}

/// A value that PgBouncer refuses, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say everything")]
pub struct RefusedParameter {
    pub value: String,
    pub fault: ParameterFault,
}

/// Why PgBouncer refuses a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterFault {
    /// It has no setting of that name.
    UnknownName,
    /// It does not start with that value, or takes no connections.
    BadValue,
}

impl ParameterRecord {
    /// Its key in the poolers' ConfigMap.
    pub const KEY: &str = "parameters.json";

    /// The record for the parameters that are `wanted` now, with what the pods report. A pod that has not tried the wanted value yet
    /// changes nothing.
    #[must_use]
    pub fn with_reports(&self, wanted: &BTreeMap<String, String>, reports: &[&Self]) -> Self {
        let mut next = Self::default();
        for (name, value) in wanted {
            let is_accepted = reports.iter().any(|report| report.accepted.get(name) == Some(value));
            let earlier = [self].into_iter().chain(reports.iter().copied()).find_map(|it| it.accepted.get(name));
            let accepted = if is_accepted { Some(value) } else { earlier };
            next.accepted.extend(accepted.map(|accepted| (name.clone(), accepted.clone())));
            let mut reporters = reports.iter().copied().chain((!is_accepted).then_some(self));
            let refused = reporters.find_map(|it| it.refused.get(name).filter(|refused| refused.value == *value));
            next.refused.extend(refused.map(|refused| (name.clone(), refused.clone())));
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(value: &str) -> BTreeMap<String, String> {
        [("default_pool_size".to_owned(), value.to_owned())].into()
    }

    #[test]
    fn a_refused_value_keeps_the_last_accepted_one_also_while_no_pod_reports() {
        let accepts = ParameterRecord { accepted: size("30"), ..ParameterRecord::default() };
        let known = ParameterRecord::default().with_reports(&size("30"), &[&accepts]);
        assert_eq!(known.with_reports(&size("many"), &[&accepts]), accepts, "the pod has not tried it yet");

        let refused = RefusedParameter { value: "many".to_owned(), fault: ParameterFault::BadValue };
        let refuses =
            ParameterRecord { refused: [("default_pool_size".to_owned(), refused)].into(), ..accepts.clone() };
        let known = known.with_reports(&size("many"), &[&refuses]);
        assert_eq!(known, refuses);
        assert_eq!(known.with_reports(&size("many"), &[]), refuses);

        assert_eq!(known.with_reports(&size("40"), &[&refuses]), accepts, "a correction ends the refusal at once");
        assert_eq!(known.with_reports(&BTreeMap::new(), &[&refuses]), ParameterRecord::default());
        let newer = ParameterRecord { accepted: size("many"), ..ParameterRecord::default() };
        assert_eq!(known.with_reports(&size("many"), &[&newer]), newer, "another PgBouncer accepts it");
    }
}
