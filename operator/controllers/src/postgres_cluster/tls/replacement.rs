//! The stages in which the cluster's CA is replaced. Pure but for the new key.
//!
//! The stage follows from the keys of the Secret `<cluster>-ca`, so one write changes both, and a restarted operator goes on from there.
//! Pods of two neighbouring stages always trust each other.

use jiff::Timestamp;
use pgherd_core::agent_api::paths::WITHDRAWN_CA;
use pgherd_crds::names::CA_CONFIRMED;

use super::{CA_CRT, CA_KEY, SecretData, TlsError, make_ca};

/// The name of the last replacement.
const NAME: &str = "replacement";
const NEXT_CRT: &str = "next-ca.crt";
const NEXT_KEY: &str = "next-ca.key";
/// The old CA, until no pod uses it. Its private key is gone already.
const FORMER_CRT: &str = "former-ca.crt";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplacementStage {
    /// Both CAs are trusted, and the old one signs.
    Publishing,
    /// Both CAs are trusted, and the new one signs.
    Reissuing,
    /// Only the new CA is trusted.
    Withdrawing,
}

impl ReplacementStage {
    /// None unless a replacement is under way.
    #[must_use]
    pub fn of(ca: &SecretData) -> Option<Self> {
        match ca.get(FORMER_CRT) {
            None => ca.contains_key(NEXT_CRT).then_some(Self::Publishing),
            former if former == ca.get(WITHDRAWN_CA) => Some(Self::Withdrawing),
            Some(_) => Some(Self::Reissuing),
        }
    }
}

/// None if the CA was never replaced.
#[must_use]
pub fn read_name(ca: &SecretData) -> Option<&str> {
    std::str::from_utf8(ca.get(NAME)?).ok()
}

/// The cluster's own CAs in PEM. The one that signs comes first.
pub(super) fn join_trusted(ca: &SecretData) -> Vec<u8> {
    let other = match ReplacementStage::of(ca) {
        Some(ReplacementStage::Publishing) => ca.get(NEXT_CRT),
        Some(ReplacementStage::Reissuing) => ca.get(FORMER_CRT),
        Some(ReplacementStage::Withdrawing) | None => None,
    };
    ca.get(CA_CRT).into_iter().chain(other).flatten().copied().collect()
}

/// Begins a replacement if the annotation has a new name. A confirmation never begins one, so an old manifest can't change certificates.
/// `cluster` is `NAMESPACE/NAME`.
pub fn take_request(ca: &mut SecretData, request: &str, cluster: &str, now: Timestamp) -> Result<(), TlsError> {
    if request.is_empty() || request.ends_with(CA_CONFIRMED) || read_name(ca) == Some(request) {
        return Ok(());
    }
    match ReplacementStage::of(ca) {
        None => {
            // PostgreSQL shows only the beginning of an issuer's name, so the time comes first.
            let mut next = make_ca(&format!("pgherd CA {} of {cluster}", now.strftime("%Y%m%d-%H%M%S")), now)?;
            move_key(&mut next, CA_CRT, NEXT_CRT);
            move_key(&mut next, CA_KEY, NEXT_KEY);
            ca.extend(next);
        }
        Some(ReplacementStage::Publishing) => {}
        Some(ReplacementStage::Reissuing | ReplacementStage::Withdrawing) => return Ok(()),
    }
    ca.insert(NAME.to_owned(), request.into());
    Ok(())
}

/// Whether the annotation confirms this very replacement.
#[must_use]
pub fn is_confirmed(ca: &SecretData, request: Option<&str>) -> bool {
    request.and_then(|request| request.strip_suffix(CA_CONFIRMED)).is_some_and(|name| read_name(ca) == Some(name))
}

/// Goes on to the next stage. Every pod must have reached this one.
pub fn advance(ca: &mut SecretData) {
    match ReplacementStage::of(ca) {
        Some(ReplacementStage::Publishing) => {
            for (from, to) in [(CA_CRT, FORMER_CRT), (NEXT_CRT, CA_CRT), (NEXT_KEY, CA_KEY)] {
                move_key(ca, from, to);
            }
        }
        Some(ReplacementStage::Reissuing) => {
            ca.extend(ca.get(FORMER_CRT).map(|former| (WITHDRAWN_CA.to_owned(), former.clone())))
        }
        Some(ReplacementStage::Withdrawing) => move_key(ca, FORMER_CRT, WITHDRAWN_CA),
        None => {}
    }
}

fn move_key(data: &mut SecretData, from: &str, to: &str) {
    if let Some(value) = data.remove(from) {
        data.insert(to.to_owned(), value);
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::paths::SERVER_CA;

    use super::{
        super::{
            Certificates, REPLICATION, SERVER, ServerCertificate, WantedCertificates, is_fresh, plan_certificates,
        },
        *,
    };

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn plan(known: Option<&Certificates>) -> Certificates {
        let server = ServerCertificate::Made(vec!["localhost".to_owned()]);
        let wanted = WantedCertificates { cluster: "shop", namespace: "db", server, has_pooler: true };
        plan_certificates(&wanted, known.map(|it| &it.ca), known.map(|it| &it.tls), at(0)).unwrap()
    }

    fn trusts(pod: &Certificates, other: &Certificates) -> [bool; 2] {
        [(SERVER_CA, SERVER), (CA_CRT, REPLICATION)].map(|(bundle, leaf)| {
            let text = String::from_utf8_lossy(&pod.tls[bundle]);
            text.split_inclusive("END CERTIFICATE-----\n")
                .any(|ca| is_fresh(&other.tls, leaf, &[], ca.as_bytes(), at(0)))
        })
    }

    #[test]
    fn neighbouring_stages_trust_each_other_and_the_last_one_does_not_trust_the_first() {
        let mut now = plan(None);
        for (name, second) in [("one", 1), ("two", 2)] {
            let first = now.clone();
            for stage in [
                Some(ReplacementStage::Publishing),
                Some(ReplacementStage::Reissuing),
                Some(ReplacementStage::Withdrawing),
                None,
            ] {
                let before = now.clone();
                advance(&mut now.ca);
                take_request(&mut now.ca, name, "db/shop", at(second)).unwrap();
                now = plan(Some(&now));
                assert_eq!(ReplacementStage::of(&now.ca), stage);
                assert_eq!([trusts(&before, &now), trusts(&now, &before)], [[true; 2]; 2], "{stage:?}");
                assert!(plan(Some(&now)) == now, "{stage:?} does not come to rest");
            }
            assert_eq!(trusts(&now, &first), [false; 2]);
            assert!(now.ca.values().all(|value| *value != first.ca[CA_KEY]));
        }
    }

    #[test]
    fn the_confirmation_of_another_replacement_neither_begins_nor_confirms_one() {
        let mut ca = plan(None).ca;
        take_request(&mut ca, "old/confirmed", "db/shop", at(1)).unwrap();
        assert_eq!(ReplacementStage::of(&ca), None);
        take_request(&mut ca, "new", "db/shop", at(1)).unwrap();
        assert_eq!(
            ["old/confirmed", "new", "new/confirmed"].map(|it| is_confirmed(&ca, Some(it))),
            [false, false, true]
        );
    }
}
