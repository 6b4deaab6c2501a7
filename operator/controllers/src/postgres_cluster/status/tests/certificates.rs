//! What the status and the metrics say of certificates that expire.

use super::*;
use crate::postgres_cluster::{
    status::sample::build_sample,
    tls::expiry::{UsedCertificate, Validity},
};

const DAY_MS: u64 = 86_400_000;

#[test]
fn a_certificate_is_listed_and_asks_for_attention_weeks_before_it_expires() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let validity = Validity { from: at(0).wall, until: at(90 * DAY_MS).wall };
    setup.secrets.certificates.used.push(UsedCertificate { secret: "shop-cert".into(), key: "tls.crt", validity });
    let statuses = [74, 76, 91].map(|day| {
        setup.observed.read_at_ms = day * DAY_MS;
        setup.next()
    });
    let words = statuses.each_ref().map(|status| status.attention.as_deref());
    assert_eq!(words, [None, Some("CertificateExpiring"), Some("CertificateExpired")]);
    let [quiet, warned, expired] = &statuses;
    assert_eq!(quiet.certificates[0].expires_at, "2024-02-12T22:13:20Z");
    assert_eq!((value(expired, "Ready").0, value(expired, "Stalled").0), ("True", "False"));
    assert_eq!(
        (events(quiet, warned), events(warned, expired)),
        (vec!["CertificateExpiring"], vec!["CertificateExpired"])
    );
    let sample = build_sample(setup.input(&setup.observed), expired);
    assert_eq!(sample.certificate_ends, [(("shop-cert".to_owned(), "tls.crt"), validity.until.as_second())].into());
}
