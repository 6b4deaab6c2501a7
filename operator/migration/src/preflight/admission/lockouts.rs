//! The reasons for which a role in use could not work here, and their words. Pure.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_core::moving::findings::{Findings, Severity};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    NoPassword,
    OtherPassword,
    Md5Password,
    NoLogin,
    Expired,
    ConnectionLimit,
    NoConnect,
    Rejected,
    RejectedAddress,
    NoCertificate,
    NoTls,
    MissingLibrary,
    LostMembership,
    LostPrivileges,
}

impl Cause {
    /// What the roles do, and what helps.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::NoPassword => ("lack their passwords here", "list each in spec.roles with a passwordSecretRef"),
            Self::OtherPassword => (
                "have another password here than on the source",
                "give each its present password with a passwordSecretRef in spec.roles",
            ),
            Self::Md5Password => (
                "have passwords that are stored as MD5, which this cluster does not accept",
                "give each its present password with a passwordSecretRef in spec.roles",
            ),
            Self::NoLogin => ("may not log in here", "set login: true for each in spec.roles"),
            Self::Expired => ("have expired here", "set a later validUntil for each in spec.roles"),
            Self::ConnectionLimit => {
                ("have more sessions than they may have here", "raise the connectionLimit of each in spec.roles")
            }
            Self::NoConnect => (
                "may not connect to their database here",
                "list that database for each in spec.roles with access: Connect",
            ),
            Self::Rejected => ("are rejected by this cluster's pg_hba.conf", "admit them in spec.postgresql.pgHba"),
            Self::RejectedAddress => (
                "connect from addresses that this cluster's pg_hba.conf does not admit",
                "admit them in spec.postgresql.pgHba",
            ),
            Self::NoCertificate => (
                "have no client certificate, which this cluster asks of them",
                "admit their passwords in spec.postgresql.pgHba",
            ),
            Self::NoTls => (
                "connect without TLS, which this cluster refuses",
                "turn TLS on in their clients, or set spec.tls.mode: Optional",
            ),
            Self::MissingLibrary => {
                ("preload a library that this image lacks", "reset that setting on both servers, or change spec.image")
            }
            Self::LostMembership => {
                ("can't switch to a role here that they can switch to on the source", "add it to inRoles in spec.roles")
            }
            Self::LostPrivileges => (
                "would lose access to tables",
                "declare in spec.roles what has stayed behind, such as inRoles: [pg_read_all_data, pg_write_all_data] or bypassrls: true",
            ),
        }
    }
}

/// The roles for each cause.
#[derive(Default)]
pub(super) struct Lockouts {
    certain: BTreeMap<Cause, BTreeSet<String>>,
    possible: BTreeMap<Cause, BTreeSet<String>>,
}

impl Lockouts {
    pub(super) fn add(&mut self, cause: Cause, who: String) {
        self.certain.entry(cause).or_default().insert(who);
    }

    /// For a client that may well behave otherwise with this cluster. That blocks nothing.
    pub(super) fn add_possible(&mut self, cause: Cause, who: String) {
        self.possible.entry(cause).or_default().insert(who);
    }

    pub(super) fn has_certain(&self) -> bool {
        !self.certain.is_empty()
    }

    /// `severity` is that of the certain ones.
    pub(super) fn describe(self, severity: Severity) -> Findings {
        let certain = self.certain.into_iter().map(|found| (severity, found));
        let possible = self.possible.into_iter().map(|found| (Severity::Remark, found));
        let mut findings = Findings::default();
        for (severity, (cause, roles)) in certain.chain(possible) {
            let (fault, remedy) = cause.words();
            let what = match severity {
                Severity::Blocker => format!(
                    "writes can't move, because these roles are in use and {fault} ({remedy}, or list them in \
                     spec.migration.leaveOut.logins)"
                ),
                Severity::Remark => format!("these roles are in use and {fault} (if that matters, {remedy})"),
            };
            findings.name(severity, &what, &Vec::from_iter(roles));
        }
        findings
    }
}
