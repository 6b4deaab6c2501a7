//! When certificates expire, and from when on the status warns of that. Pure.

use jiff::{SignedDuration, Timestamp};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use super::{CA_CRT, Certificates, OPERATOR, POOLER, REPLICATION, SERVER, SecretData};

const LONGEST_WARNING: SignedDuration = SignedDuration::from_hours(28 * 24);
/// A certificate with a short life gets the warning only in the last sixth of it. cert-manager and pgherd renew earlier than that.
const WARNED_PART: i32 = 6;

/// The time in which a certificate is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub from: Timestamp,
    pub until: Timestamp,
}

impl Validity {
    /// None if the certificate can't be parsed.
    #[must_use]
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        // A certificate without an end names a day that is beyond the range of `Timestamp`.
        let convert = |time: ASN1Time| Timestamp::from_second(time.timestamp()).unwrap_or(Timestamp::MAX);
        Some(Self { from: convert(parsed.validity().not_before), until: convert(parsed.validity().not_after) })
    }

    /// For each certificate under this key, in their order.
    pub fn list<'a>(data: &'a SecretData, key: &str) -> impl Iterator<Item = Self> + use<'a> {
        let pem = data.get(key).map(Vec::as_slice).unwrap_or_default();
        CertificateDer::pem_slice_iter(pem).map_while(Result::ok).filter_map(|certificate| Self::of(&certificate))
    }

    /// Also true once it has expired.
    #[must_use]
    pub fn ends_soon(&self, now: Timestamp) -> bool {
        self.until.duration_since(now) < LONGEST_WARNING.min(self.until.duration_since(self.from) / WARNED_PART)
    }
}

/// A certificate or a CA that a cluster uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsedCertificate {
    pub secret: String,
    pub key: &'static str,
    pub validity: Validity,
}

impl UsedCertificate {
    /// The first certificate under this key. The others are its issuers.
    #[must_use]
    pub fn of_leaf(secret: &str, data: &SecretData, key: &'static str) -> Option<Self> {
        Some(Self { secret: secret.to_owned(), key, validity: Validity::list(data, key).next()? })
    }

    /// The CA in `ca.crt` that expires last, because a bundle often keeps an old CA beside its successor.
    #[must_use]
    pub fn of_authority(secret: &str, data: &SecretData) -> Option<Self> {
        let validity = Validity::list(data, CA_CRT).max_by_key(|validity| validity.until)?;
        Some(Self { secret: secret.to_owned(), key: CA_CRT, validity })
    }
}

/// Which of the optional certificates in `<cluster>-tls` count.
#[derive(Clone, Copy, Debug)]
pub struct InUse {
    /// False while the server's certificate is a copy of the one in the user's Secret.
    pub server: bool,
    /// The certificate of a pooler that was removed stays in the Secret, and is not renewed.
    pub pooler: bool,
}

/// The certificates in pgherd's two Secrets, which have these names.
#[must_use]
pub fn list_own(planned: &Certificates, [ca, tls]: [&str; 2], in_use: InUse) -> Vec<UsedCertificate> {
    let of_ca =
        [UsedCertificate::of_authority(ca, &planned.ca), UsedCertificate::of_leaf(ca, &planned.ca, OPERATOR[0])];
    let keys = [in_use.server.then_some(SERVER[0]), Some(REPLICATION[0]), in_use.pooler.then_some(POOLER[0])];
    let of_tls = keys.map(|key| UsedCertificate::of_leaf(tls, &planned.tls, key?));
    of_ca.into_iter().chain(of_tls).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::tls::{ServerCertificate, WantedCertificates, plan_certificates};

    fn day(days: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap()
    }

    #[test]
    fn the_warning_begins_four_weeks_ahead_or_in_the_last_sixth_of_a_short_life() {
        for (life, last_quiet_day) in [(3650, 3622), (365, 337), (90, 75), (6, 5)] {
            let validity = Validity { from: day(0), until: day(life) };
            let warned = [last_quiet_day, last_quiet_day + 1, life + 1].map(|days| validity.ends_soon(day(days)));
            assert_eq!(warned, [false, true, true], "{life} days");
        }
    }

    #[test]
    fn pgherds_own_certificates_are_listed_and_are_renewed_before_the_warning() {
        let server = ServerCertificate::Made(vec!["localhost".to_owned()]);
        let wanted = WantedCertificates { cluster: "shop", namespace: "web", server, has_pooler: true };
        let planned = plan_certificates(&wanted, None, None, day(0)).unwrap();
        let list = |server, pooler| list_own(&planned, ["shop-ca", "shop-tls"], InUse { server, pooler });
        let ends = Vec::from_iter(list(true, true).iter().map(|used| (used.key, used.validity.until)));
        let leaves = ["operator.crt", "tls.crt", "replication.crt", "pooler.crt"].map(|key| (key, day(90)));
        assert_eq!(ends, [&[("ca.crt", day(3650))], leaves.as_slice()].concat());
        assert_eq!(list(false, false).len(), 3);
        assert!(list(true, true).iter().all(|used| !used.validity.ends_soon(day(61))));
    }
}
