//! pg_rewind reads the target's WAL back to the last checkpoint that both share; what the target has removed comes from the archive.
//! Afterwards the target needs the source's WAL.

use std::fs;

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::{lease::store::MemoryRegister, postgres::binaries::Binaries, steps::seal::seal};
use pgherd_core::{
    agent_api::{DataSource, InstanceStatus},
    cluster::register::Term,
};

use crate::{
    slowness::signal_postgres,
    support::{
        Cluster, Instance,
        programs::ran_with_rewind,
        takeover::{bring_up, claim, first_register, session, streams, wait_for, wait_write, wake, written},
    },
};

/// pg_rewind, but before it runs its target has removed all of its WAL but the newest segment.
fn write_rewind() -> String {
    format!(
        "#!/bin/sh\nfor a in \"$@\"; do case $a in --target-pgdata=*) d=${{a#*=}};; esac; done\n\
         cd \"$d/pg_wal\" || exit 1\n\
         for n in $(ls archive_status | sed -n 's/^\\([0-9A-F]\\{{24\\}}\\)[.]done$/\\1/p'); do rm -fv $n; done >../../../removed\n\
         cd /\nexec {} \"$@\"\n",
        Binaries::observe().unwrap().program("pg_rewind").display()
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewind_takes_from_the_archive_what_its_target_has_removed() {
    if ran_with_rewind(&write_rewind()) {
        return;
    }
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let _minio = cluster.archive_to_minio().await;
    let mut all = bring_up(&cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    wait_write(&first, "CREATE TABLE public.t (id int)").await;

    // The last checkpoint that both share lies three segments before the fork, and all of them are archived.
    let open = session(&first, "app").await;
    open.execute("CHECKPOINT").await.unwrap();
    for _ in 0..3 {
        open.execute("INSERT INTO public.t SELECT generate_series(1, 1000)").await.unwrap();
        open.execute("SELECT pg_switch_wal()").await.unwrap();
    }
    wait_for(&first, "archived", |status| {
        status.archive.last_archived_lsn.is_some_and(|lsn| lsn.0 + (16 << 20) > status.received_lsn.0)
    })
    .await;
    seal(&second.agent, Term(2)).await.unwrap();
    let lost = "SET synchronous_commit = local; INSERT INTO public.t SELECT generate_series(1, 1000)";
    open.execute(lost).await.unwrap();
    cluster.register.edit(|register| register.seal_term = Term(2));
    wake(&[&first, &second]).await;
    wait_for(&first, "stopped as primary", |status| !status.is_primary).await;
    claim(&cluster, &second, &[], 2, 0).await;
    wait_for(&second, "primary", |status| status.is_primary).await;

    let back = wait_for(&first, "a replica", streams).await;
    let removed = fs::read_to_string(first.agent.layout.pgdata.join("../../removed")).unwrap();
    assert!(removed.lines().count() >= 3, "{removed}");
    let source = back.source.unwrap();
    assert_eq!(source.source, DataSource::Rewind, "{}", source.reason);
    first.terminate().await;
    second.terminate().await;
}

/// pg_rewind that begins and ends when files say so. The source's last segments are not copied, as if they were written meanwhile.
fn write_slow_rewind() -> String {
    format!(
        "#!/bin/sh\nfor a in \"$@\"; do case $a in --target-pgdata=*) d=${{a#*=}};; esac; done\n\
         await() {{ for _ in $(seq 1200); do [ -e \"$d/../../$1\" ] && return; sleep 0.1; done; exit 1; }}\n\
         await begin\n{} \"$@\" || exit 1\n\
         ls \"$d\"/pg_wal/000000020* | tail -n +2 | xargs rm && touch \"$d/../../rewound\"\nawait end\n",
        Binaries::observe().unwrap().program("pg_rewind").display()
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewound_instance_whose_source_is_lost_too_early_is_rebuilt() {
    if ran_with_rewind(&write_slow_rewind()) {
        return;
    }
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 3);
    let mut all = bring_up(&cluster, 3).await;
    let (third, second, first) = (all.pop().unwrap(), all.pop().unwrap(), all.pop().unwrap());
    let folder = first.agent.layout.pgdata.join("../..");
    seal(&third.agent, Term(3)).await.unwrap();
    wait_write(&first, "CREATE TABLE public.t (id int)").await;
    seal(&second.agent, Term(2)).await.unwrap();
    session(&first, "app").await.execute("SET synchronous_commit = local; DROP TABLE public.t").await.unwrap();
    claim(&cluster, &second, &[], 2, 0).await;
    wait_write(&second, "SELECT pg_switch_wal(); INSERT INTO public.t VALUES (1)").await;
    fs::write(folder.join("begin"), "").unwrap();
    wait_for(&first, "rewound", |_| folder.join("rewound").exists()).await;

    second.terminate().await;
    claim(&cluster, &third, &[], 3, 0).await;
    fs::write(folder.join("end"), "").unwrap();
    let source = wait_for(&first, "a replica", streams).await.source.unwrap();
    assert!(source.reason.contains("needs WAL that is not on the history of c-2"), "{source:?}");
    first.terminate().await;
    third.terminate().await;
}

/// Writes a script that makes the source begin a new segment, and then runs pg_rewind. The shell commands `before` come first, and the
/// commands `after` come last. They can query the source with the function `ask`.
fn write_rewind_after_a_switch(before: &str, after: &str) -> String {
    let program = |name| Binaries::observe().unwrap().program(name).display().to_string();
    format!(
        "#!/bin/sh\nfor a in \"$@\"; do case $a in --target-pgdata=*) d=${{a#*=}};; esac; done\n\
         s=$(ls \"$d\"/../../../c-1/socket/.s.PGSQL.*[0-9])\n\
         ask() {{ {} -h \"$(dirname \"$s\")\" -p \"${{s##*.}}\" -U postgres -Atc \"$1\"; }}\n\
         {before}\nask 'SELECT pg_switch_wal()' && {} \"$@\" || exit 1\n{after}\n",
        program("psql"),
        program("pg_rewind")
    )
}

/// Promotes the replica of an idle pair, while the primary has a commit of its own. Returns the former primary and its successor.
async fn promote_behind_a_commit(cluster: &mut Cluster) -> (Instance, Instance) {
    cluster.config.parameters.insert("autovacuum".into(), "off".into());
    let mut all = bring_up(cluster, 2).await;
    let (second, first) = (all.pop().unwrap(), all.pop().unwrap());
    seal(&second.agent, Term(2)).await.unwrap();
    session(&first, "app")
        .await
        .execute("SET synchronous_commit = local; CREATE TABLE public.lost (id int)")
        .await
        .unwrap();
    cluster.register.edit(|register| register.seal_term = Term(2));
    wake(&[&first, &second]).await;
    wait_for(&first, "stopped as primary", |status| !status.is_primary).await;
    claim(cluster, &second, &[], 2, 0).await;
    (first, second)
}

fn is_rewound(status: &InstanceStatus) -> bool {
    status.source.as_ref().is_some_and(|it| it.source == DataSource::Rewind)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_was_rewound_right_after_a_segment_switch_opens_although_its_primary_is_idle() {
    if ran_with_rewind(&write_rewind_after_a_switch("", "")) {
        return;
    }
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let (first, second) = promote_behind_a_commit(&mut cluster).await;

    // The primary's background writer may write a record within 15 s, so the test does not wait for the replica first.
    wait_for(&first, "started", |status| is_rewound(status) && status.term == Term(2)).await;
    let needed = first.agent.server.postgres.control().await.unwrap().lsn;
    assert!(written(&second).await >= needed, "the primary has not written up to {needed}");
    wait_for(&first, "a replica", streams).await;
    first.terminate().await;
    second.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_was_rewound_after_a_switch_opens_although_its_idle_primary_was_unreachable_at_first() {
    // The checkpoint that follows a promotion would write the missing record, so the script waits for it. The wait has a limit,
    // because that checkpoint may have ended before the script begins.
    let settle = "q='SELECT checkpoint_lsn FROM pg_control_checkpoint()'; c=$(ask \"$q\")\n\
        for _ in $(seq 50); do [ \"$(ask \"$q\")\" = \"$c\" ] || break; sleep 0.1; done";
    // A stopped background writer keeps the primary idle, and a stopped postmaster accepts no connection.
    let freeze = "kill -STOP $(ask \"SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'\") \
        $(head -n 1 \"$d\"/../../../c-1/volume/pgdata/postmaster.pid)";
    if ran_with_rewind(&write_rewind_after_a_switch(settle, freeze)) {
        return;
    }
    let mut cluster = Cluster::new(MemoryRegister::new(first_register()), 2);
    let (first, second) = promote_behind_a_commit(&mut cluster).await;
    let pid_file = |instance: &Instance| instance.agent.layout.pgdata.join("postmaster.pid");
    let status = wait_for(&first, "started", |status| is_rewound(status) && pid_file(&first).exists()).await;
    assert_ne!(status.term, Term(2), "it has met its primary before its start");

    let postmaster = fs::read_to_string(pid_file(&second)).unwrap().lines().next().unwrap().parse().unwrap();
    kill(Pid::from_raw(postmaster), Signal::SIGCONT).unwrap();
    wait_for(&first, "a replica", streams).await;

    signal_postgres(&second, Signal::SIGCONT);
    first.terminate().await;
    second.terminate().await;
}
