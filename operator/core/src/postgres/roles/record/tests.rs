//! The stored form of a record, and the rules that need no server. The agent's tests have the rest.

use super::*;
use crate::postgres::roles::RoleAttributes;

#[test]
fn a_record_of_0_12_0_can_be_read() {
    let stored = r#"{"witness":{"cluster":"c","declarer":"d","restoredAt":"t"},"rights":[[{"attribute":"CREATEDB"},"Declared"],
        [{"member":"a"},"ByHand"],[{"member":"b"},"Inherited"],[{"member":"c"},"Leftover"]],
        "access":{"shop":{"given":"ReadWrite","seen":"Connect","owners":[7],"byHand":["r9r"]}},"logsInByDefault":true}"#;
    let record: RoleRecord = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&record).unwrap(), stored.replace([' ', '\n'], ""));
}

#[test]
fn a_login_is_revoked_only_from_a_role_that_somebody_else_had_locked() {
    for (has_login, declarations, is_revoked) in [
        (true, &[Some(true), None][..], false),
        (false, &[Some(false), Some(true), None], false),
        (false, &[Some(true), Some(true), None], true),
    ] {
        let (mut record, mut has_login, mut removed) = (RoleRecord::default(), has_login, Vec::new());
        for login in declarations.iter().copied() {
            let role = WantedRole { attributes: RoleAttributes { login, ..Default::default() }, ..Default::default() };
            let held = has_login.then(|| Right::Attribute(LOGIN.to_owned())).into_iter().collect();
            record.declare(&RecordAuthor::default(), &role, &held);
            has_login = login.unwrap_or(has_login);
            removed.extend(record.take_removed(&role));
        }
        assert_eq!(!removed.is_empty(), is_revoked, "{declarations:?}");
    }
}

#[test]
fn a_copy_takes_back_only_the_level_that_it_has_declared() {
    let inherited = AccessRecord { given: Level::ReadWrite, ..AccessRecord::default() };
    for (declared, seen, left) in
        [(Level::Connect, Level::Connect, Level::ReadWrite), (Level::ReadOnly, Level::ReadWrite, Level::Nothing)]
    {
        let mut access = inherited.clone();
        access.declare(declared);
        assert_eq!(access.seen, seen);
        access.lower(Level::Nothing);
        assert_eq!(access.given, left);
    }
}
