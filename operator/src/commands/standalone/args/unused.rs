//! All commands share the flags of a location, but no command needs them all. One that has no effect gets a warning and no error, because
//! scripts pass the same flags to every command.

use super::LocationArgs;

/// Flags that some commands have no use for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unused {
    SystemId,
    BackupId,
    Recipients,
    Identity,
}

impl LocationArgs {
    /// Names on standard error those of the flags that were given.
    pub(crate) fn warn_of(&self, command: &str, unused: &[Unused]) {
        let is_set = |flag: &Option<String>| flag.as_ref().is_some_and(|value| !value.is_empty());
        let flags = unused.iter().flat_map(|unused| match unused {
            Unused::SystemId => vec![("--system-id", is_set(&self.system_id))],
            Unused::BackupId => vec![("--backup-id", is_set(&self.backup_id))],
            Unused::Recipients => vec![
                ("--age-recipient", !self.age_recipient.is_empty()),
                ("--age-recipients-file", self.age_recipients_file.is_some()),
            ],
            Unused::Identity => vec![("--age-identity-file", self.age_identity_file.is_some())],
        });
        for (flag, _) in flags.filter(|(_, is_given)| *is_given) {
            eprintln!("pgherd: warning: {flag} has no effect on {command}");
        }
    }
}
