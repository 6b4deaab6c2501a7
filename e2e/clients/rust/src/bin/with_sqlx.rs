//! sqlx with `uri`. ../../../README.md describes the arguments and the output.

use std::{
    convert::Infallible,
    error::Error,
    fs,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use sqlx::{Connection, PgConnection, PgExecutor, postgres::PgListener};
use tokio::{task::LocalSet, time::sleep};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (folder, kinds) = arguments.split_first().ok_or("usage: with_sqlx FOLDER [KIND...]")?;
    let uri = fs::read_to_string(Path::new(folder).join("uri"))?;
    if kinds.is_empty() {
        println!("0.8.6");
        let mut connection = PgConnection::connect(&uri).await?;
        println!("{}", query(&mut connection, "select current_user || chr(10) || current_database()").await?);
    }
    let clients = LocalSet::new();
    for kind in kinds {
        clients.spawn_local(keep_writing(kind.clone(), uri.clone()));
    }
    clients.await;
    Ok(())
}

async fn query(connection: impl PgExecutor<'_>, sql: &'static str) -> Result<String> {
    Ok(sqlx::query_scalar(sql).fetch_one(connection).await?)
}

async fn keep_writing(kind: String, uri: String) {
    loop {
        let mut has_written = false;
        let Err(error) = write_until_error(&kind, &uri, |answer| {
            report(&kind, "wrote", &answer);
            has_written = true;
        })
        .await;
        report(&kind, "failed", &error.to_string());
        if !has_written {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn write_until_error(kind: &str, uri: &str, mut on_write: impl FnMut(String)) -> Result<Infallible> {
    if kind == "listening" {
        let mut listener = PgListener::connect(uri).await?;
        listener.listen("wake").await?;
        loop {
            on_write(query(&mut listener, "select write()").await?);
            // This also returns when the listener has replaced a lost connection.
            listener.try_recv().await?;
        }
    }
    let mut connection = PgConnection::connect(uri).await?;
    loop {
        on_write(query(&mut connection, "select write()").await?);
        match kind {
            "idle" => sleep(Duration::from_secs(2)).await,
            "busy" => drop(query(&mut connection, "select pg_sleep(3600)::text").await?),
            _ => return Err(format!("this driver has no client of the kind {kind}").into()),
        }
    }
}

fn report(kind: &str, outcome: &str, detail: &str) {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
    println!("{kind} {now:.3} {outcome} {}", detail.replace('\n', " "));
}
