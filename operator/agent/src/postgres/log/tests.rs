use super::{parser::parse_all, *};

const TIME: &str = "2026-11-24 03:00:00.000 GMT";

fn read(log: &str) -> LogWatch {
    let watch = LogWatch::default();
    parse_all(log).iter().for_each(|record| watch.note(record));
    watch
}

/// Everything that the watchers have noted.
fn list_findings(log: &str) -> Vec<&'static str> {
    let watch = read(log);
    let findings = [
        ("cancelled wait", watch.cancelled_waits() > 0),
        ("failed allocation", watch.failed_allocations() > 0),
        ("full disk", watch.disk_full()),
        ("failed recovery", watch.recovery_failed()),
        ("no checkpoint", watch.lacks_checkpoint()),
        ("recovery", watch.recovery() != RecoveryLog::default()),
        ("last transaction", watch.last_transaction().is_some()),
        ("end", watch.last_fatal().is_some()),
        ("stale plan", watch.clues.age_of_stale_plan().is_some()),
    ];
    findings.into_iter().filter(|(_, is_found)| *is_found).map(|(name, _)| name).collect()
}

/// Messages of PostgreSQL, each with what it shows.
fn list_messages() -> Vec<(String, &'static [&'static str])> {
    let messages: [(&str, &[&str]); 9] = [
        (&format!("WARNING:  {}", CANCELLED[0]), &["cancelled wait"]),
        (&format!("WARNING:  {}", CANCELLED[1]), &["cancelled wait"]),
        ("ERROR:  out of memory", &["failed allocation"]),
        ("ERROR:  could not extend file \"base/5/9\": No space left on device", &["full disk"]),
        ("LOG:  startup process (PID 17) exited with exit code 1", &["failed recovery"]),
        ("PANIC:  could not locate a valid checkpoint record", &["no checkpoint", "end"]),
        ("LOG:  waiting for WAL to become available at 0/3000078", &["recovery"]),
        ("LOG:  last completed transaction was at log time 2026-11-24", &["last transaction"]),
        ("ERROR:  cached plan must not change result type", &["stale plan"]),
    ];
    messages.into_iter().map(|(message, findings)| (message.to_owned(), findings)).collect()
}

/// pgherd's two prefixes, and two of a user's.
fn list_prefixes(user: &str, application: &str) -> [String; 4] {
    let session = if user.is_empty() { String::new() } else { format!("{user}@app/{application} ") };
    [
        format!("{TIME} [7] {session}"),
        format!("pgherd {user:63}{:63}\t{TIME}\t7\tstate:00000\tbackend\t\t{application}\t", "app"),
        format!("{TIME}:7:user={user},app={application} "),
        String::new(),
    ]
}

#[test]
fn the_servers_messages_are_known_with_any_prefix_and_verbosity() {
    for (message, findings) in list_messages() {
        for prefix in list_prefixes("", "") {
            for text in [message.clone(), message.replace(":  ", ":  53100: ")] {
                assert_eq!(list_findings(&format!("{prefix}{text}\n")), findings, "{prefix}{text}");
            }
        }
    }
}

#[test]
fn an_applications_text_never_counts_as_the_servers_message() {
    for (message, _) in list_messages() {
        let (severity, text) = message.split_once(":  ").unwrap();
        let raised = severity.replace("PANIC", "ERROR");
        for prefix in list_prefixes("app", "psql") {
            for log in [
                format!("{prefix}ERROR:  new row violates a check\n{prefix}DETAIL:  Failing row contains ({message}"),
                format!("{prefix}ERROR:  invalid input syntax for type integer: \"{message}\""),
                format!("{prefix}LOG:  statement: SELECT 1 -- {message}"),
                format!("{prefix}ERROR:  syntax error\n{prefix}STATEMENT:  SELECT\n\t{TIME} [1] {message}"),
                format!("{prefix}{raised}:  {text}\n{prefix}CONTEXT:  PL/pgSQL function f() line 1 at RAISE"),
                format!(
                    "{prefix}LOG:  server process has ended\n{prefix}DETAIL:  Failed process was running: {message}"
                ),
            ] {
                assert_eq!(list_findings(&log), [""; 0], "{log}");
            }
        }
        let name = &message[..message.len().min(63)];
        for prefix in [list_prefixes("app", name), list_prefixes(name, "psql")].concat() {
            let log = format!("{prefix}ERROR:  division by zero -- : No space left on device");
            assert_eq!(list_findings(&log), [""; 0], "{log}");
        }
    }
}

#[test]
fn a_session_neither_ends_the_server_nor_speaks_for_the_postmaster() {
    for prefix in &list_prefixes("app", "psql")[..2] {
        for message in
            ["FATAL:  directory \"/x\" does not exist", "LOG:  startup process (PID 17) exited with exit code 1"]
        {
            assert_eq!(list_findings(&format!("{prefix}{message}")), [""; 0], "{prefix}{message}");
        }
        assert_eq!(list_findings(&format!("{prefix}ERROR:  out of memory")), ["failed allocation"]);
    }
}

#[test]
fn a_full_disk_is_that_of_the_volume() {
    assert!(read("pgherd: failed to write pg_wal/RECOVERYXLOG: No space left on device (os error 28)").disk_full());
    assert!(
        !read("ERROR:  could not resize shared memory segment \"/P.1\" to 8 bytes: No space left on device")
            .disk_full()
    );
}

#[test]
fn a_startup_process_that_failed_is_told_from_one_that_was_killed() {
    for (end, failed) in [
        ("exited with exit code 1", true),
        ("was terminated by signal 6: Aborted", true),
        ("was terminated by signal 9: Killed", false),
    ] {
        let has_failed = |name| read(&format!("{TIME} [1] LOG:  {name} (PID 17) {end}")).recovery_failed();
        assert_eq!((has_failed("startup process"), has_failed("server process")), (failed, false), "{end}");
    }
}

#[test]
fn the_end_of_a_recovery_is_read() {
    let watch = read(
        "[1] LOG:  last completed transaction was at log time 2026-11-24 02:56:00.1+00\n\
         [1] FATAL:  could not connect to the primary server: failed: FATAL:  no entry\n\
         [2] FATAL:  the database system is in recovery mode",
    );
    assert_eq!(watch.last_transaction().as_deref(), Some("2026-11-24 02:56:00.1+00"));
    assert_eq!(watch.last_fatal().unwrap(), "could not connect to the primary server: failed: FATAL:  no entry");
    watch.reset();
    assert_eq!((watch.last_transaction(), watch.last_fatal()), (None, None));
}
