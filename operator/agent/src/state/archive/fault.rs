//! Finds the failure of the object store behind an error, so that the status can advise by its cause. Pure.

use std::error::Error;

use pgherd_backup::{
    store::StoreError,
    wal::{OwnerError, WalError},
};
use pgherd_core::backup::fault::StoreFault;

/// None if the store has not caused this error.
pub(crate) fn find_fault(error: &(dyn Error + 'static)) -> Option<StoreFault> {
    std::iter::successors(Some(error), |error| unwrap_cause(*error))
        .find_map(|error| error.downcast_ref().map(StoreError::fault))
}

/// `Error::source` skips the error inside a transparent variant.
fn unwrap_cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(WalError::Store(cause)), _) | (_, Some(OwnerError::Store(cause))) => Some(cause),
        (_, Some(OwnerError::Wal(cause))) => Some(cause),
        (_, Some(OwnerError::Catalog(cause))) => Some(cause),
        _ => error.source(),
    }
}

#[cfg(test)]
mod tests {
    use pgherd_backup::{catalog::CatalogError, recovery_plan::ProofError};

    use super::*;

    #[test]
    fn a_missing_bucket_is_found_behind_every_error_of_the_archive() {
        let cause = || StoreError::NoSuchBucket("backups".into());
        let errors: [Box<dyn Error>; 6] = [
            cause().into(),
            WalError::Store(cause()).into(),
            OwnerError::Store(cause()).into(),
            OwnerError::Wal(WalError::Store(cause())).into(),
            OwnerError::Catalog(CatalogError::Store(cause())).into(),
            ProofError::Wal(WalError::Store(cause())).into(),
        ];
        for error in errors {
            assert_eq!(find_fault(&*error), Some(StoreFault::NoBucket), "{error:?}");
        }
        assert_eq!(find_fault(&WalError::Name("x".into())), None);
    }
}
