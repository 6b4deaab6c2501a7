//! Chooses the certificate that the instances present if the spec names one of the user's. Pure.
//!
//! PostgreSQL presents one certificate to clients, replicas and backups alike, and libpq refuses one that has expired. So pgherd's own
//! certificate stands in for the user's from shortly before that expires. Every part of pgherd trusts the cluster's own CA at all times.

use jiff::{SignedDuration, Timestamp};

use super::{SecretData, ServerCertificate, expiry::Validity};
use crate::postgres_cluster::tls::given::{check_given, find_validity, serves_given};

/// A changed Secret needs up to three minutes to reach every instance. The rest allows for clocks that differ.
const REPLACE_BEFORE: SignedDuration = SignedDuration::from_mins(5);

/// What becomes of the user's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateVerdict {
    /// The instances present it.
    Presented,
    /// It has expired, or is about to, and pgherd's own certificate stands in.
    Expired,
    /// It can't be used for this reason, and the instances keep the user's previous certificate.
    BadRenewal(String),
    /// It can't be used for this reason, and pgherd's own certificate stands in.
    Unusable(String),
}

pub struct Choice {
    pub server: ServerCertificate,
    pub verdict: CertificateVerdict,
    /// Of the user's certificate with its chain. None if it can't be used at any time.
    pub validity: Option<Validity>,
}

/// `given` is the user's Secret or why there is none, and `tls` is what the instances have now. The user's certificate must be valid for
/// `needed_hosts`, and pgherd's own is made for `own_hosts`.
#[must_use]
pub fn choose_certificate(
    given: Result<&SecretData, String>,
    tls: Option<&SecretData>,
    needed_hosts: &[String],
    own_hosts: Vec<String>,
    now: Timestamp,
) -> Choice {
    let soon = now.checked_add(REPLACE_BEFORE).unwrap_or(Timestamp::MAX);
    let validity = given.as_ref().ok().and_then(|given| find_validity(given, needed_hosts));
    let end = validity.map(|validity| validity.until).filter(|end| *end < soon);
    let checked = match end {
        Some(end) => Err(format!("its certificate is valid only until {end}")),
        None => given.and_then(|given| check_given(given, needed_hosts, now)),
    };
    let (server, verdict) = match checked {
        Ok(given) => (ServerCertificate::Given(given), CertificateVerdict::Presented),
        Err(why) if tls.is_some_and(|tls| serves_given(tls, needed_hosts, soon)) => {
            (ServerCertificate::Kept, CertificateVerdict::BadRenewal(why))
        }
        Err(_) if end.is_some() => (ServerCertificate::Made(own_hosts), CertificateVerdict::Expired),
        Err(why) => (ServerCertificate::Made(own_hosts), CertificateVerdict::Unusable(why)),
    };
    Choice { server, verdict, validity }
}

#[cfg(test)]
mod tests;
