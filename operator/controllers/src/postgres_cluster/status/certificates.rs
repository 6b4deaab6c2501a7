//! `status.certificates` and the condition `CertificatesCurrent`. The messages name fixed times only (I9).

use pgherd_crds::{
    Reason,
    v1alpha1::{conditions::CERTIFICATES_CURRENT, postgres_cluster::CertificateStatus},
};

use super::input::StatusInput;
use crate::{
    clock::render_seconds,
    condition::{Draft, Status},
    postgres_cluster::tls::expiry::UsedCertificate,
};

const FALLBACK: &str = "until the certificate of spec.tls.secretRef is renewed, the instances present pgherd's own, which clients that trust only your CA refuse";

pub(super) fn list_certificates(input: &StatusInput<'_>) -> Vec<CertificateStatus> {
    let describe = |used: &UsedCertificate| CertificateStatus {
        secret: used.secret.clone(),
        key: used.key.to_owned(),
        expires_at: render_seconds(used.validity.until),
    };
    input.secrets.certificates.used.iter().map(describe).collect()
}

/// Only there while it is False. An expiry decides the reason before a bad renewal does, because the alerts go by the reason.
pub(super) fn certificates_current(input: &StatusInput<'_>) -> Option<Draft> {
    let (report, now) = (&input.secrets.certificates, input.now.wall);
    let ending: Vec<&UsedCertificate> = report.used.iter().filter(|used| used.validity.ends_soon(now)).collect();
    let reason = if report.has_fallback || ending.iter().any(|used| used.validity.until < now) {
        Reason::CertificateExpired
    } else if let Some((_, Some(reason))) = report.replacement
        && ending.is_empty()
        && report.unused_renewals.is_empty()
    {
        reason
    } else if ending.is_empty() {
        Reason::CertificateUnusable
    } else {
        Reason::CertificateExpiring
    };
    let describe = |used: &UsedCertificate| {
        let end = render_seconds(used.validity.until);
        format!("the Secret {} has a certificate in {} that is valid only until {end}", used.secret, used.key)
    };
    let mut texts = report.unused_renewals.clone();
    texts.extend(ending.into_iter().map(describe));
    texts.extend(report.has_fallback.then(|| FALLBACK.to_owned()));
    texts.extend(report.replacement.iter().filter_map(|(status, _)| status.message.clone()));
    (!texts.is_empty()).then(|| Draft::new(CERTIFICATES_CURRENT, Status::False, reason, texts.join("; ")))
}
