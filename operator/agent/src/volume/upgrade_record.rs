//! `pgherd.upgrade.json` in an upgraded data directory: the work that is left after pg_upgrade, so that another pod can do it.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};

use super::{
    VolumeError,
    stored::{Stored, write_record},
};

const FILE_NAME: &str = "pgherd.upgrade.json";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record {
    /// None once it is done. Until then the data must not serve.
    pub pending: Option<Pending>,
    /// Why the first attempt at the pending work failed.
    pub failure: Option<String>,
    /// What is left to the user.
    pub warnings: Vec<String>,
}

/// What [`crate::features::upgrade::finish`] has to know.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Pending {
    /// The slots of the replicas that follow at once.
    pub slots: Vec<String>,
    /// How the old image sorted, by [`crate::postgres::sort_order`].
    pub sort_orders: BTreeMap<String, String>,
    /// `name=value` of each `ALTER ROLE ALL SET`, which pg_upgrade leaves out.
    pub settings: Vec<String>,
}

impl Record {
    /// For an upgrade that kept nothing of the old server.
    pub(super) fn of_earlier_release() -> Self {
        let warning = "an earlier release of pgherd began this upgrade: repeat any ALTER ROLE ALL SET".to_owned();
        Self { pending: Some(Pending::default()), failure: None, warnings: vec![warning] }
    }

    /// None if the data directory has none.
    pub fn read(data: &Path) -> Result<Option<Self>, VolumeError> {
        Stored::read(&data.join(FILE_NAME)).into_result()
    }

    pub(crate) fn write(&self, data: &Path) -> Result<(), VolumeError> {
        write_record(&data.join(FILE_NAME), self)
    }
}
