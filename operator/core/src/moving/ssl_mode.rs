//! What `sslmode` in the Secret of another server means.

/// The modes that pgherd uses. None of them falls back to a connection without TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SslMode {
    /// The connection is not encrypted.
    Disable,
    /// The server proves that it knows the password's verifier.
    Require,
    /// The CA in `ca.crt` has issued the server's certificate.
    VerifyCa,
    /// That certificate also has the server's name. This is the default.
    VerifyFull,
}

impl SslMode {
    /// Reads the parameters of a URI whose names begin with `ssl`. None if one of them is not supported.
    #[must_use]
    pub fn parse(parameters: &[&str]) -> Option<Self> {
        match parameters {
            [] | ["sslmode=verify-full"] => Some(Self::VerifyFull),
            ["sslmode=verify-ca"] => Some(Self::VerifyCa),
            ["sslmode=require"] => Some(Self::Require),
            ["sslmode=disable"] => Some(Self::Disable),
            _ => None,
        }
    }

    /// The same for a migration. Up to 0.10.0, it checked the name in every mode except `disable`, and no Secret that worked then gets
    /// a weaker check. The exception is `verify-ca` in a new migration, for which `allows_verify_ca` is true.
    #[must_use]
    pub fn parse_for_migration(parameters: &[&str], has_ca: bool, allows_verify_ca: bool) -> Self {
        match Self::parse(parameters) {
            _ if parameters.contains(&"sslmode=disable") => Self::Disable,
            Some(Self::Require) if !has_ca => Self::Require,
            Some(Self::VerifyCa) if allows_verify_ca => Self::VerifyCa,
            _ => Self::VerifyFull,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_migration_that_ran_before_keeps_its_check() {
        for mode in ["sslmode=require", "sslmode=verify-ca", "sslmode=prefer", "sslrootcert=x"] {
            assert_eq!(SslMode::parse_for_migration(&[mode], true, false), SslMode::VerifyFull, "{mode}");
        }
        assert_eq!(SslMode::parse_for_migration(&["sslcert=x", "sslmode=disable"], false, false), SslMode::Disable);
    }

    #[test]
    fn a_new_migration_reads_a_secret_as_a_standby_does() {
        for (mode, has_ca) in [("require", false), ("verify-ca", true), ("verify-full", true), ("disable", false)] {
            let mode = format!("sslmode={mode}");
            assert_eq!(Some(SslMode::parse_for_migration(&[&mode], has_ca, true)), SslMode::parse(&[&mode]));
        }
    }
}
