//! A client that connects anew for each write, as scripts and many web applications do.

use pgherd_e2e::{Result, toolbox::Toolbox};

/// Writes until /work/stop is there, and once more. Prints the longest time between two writes, in milliseconds.
const WRITE: &str = r#"
export PGPASSWORD=$(cat /etc/app/password) PGUSER=$(cat /etc/app/username) PGDATABASE=app PGHOST=b-rw PGCONNECT_TIMEOUT=2
psql -Xqc 'CREATE TABLE IF NOT EXISTS by_psql (at timestamptz)'
last=${EPOCHREALTIME/./} longest=0
while [ "$SECONDS" -lt 600 ]; do
  if psql -Xqc 'INSERT INTO by_psql VALUES (now())' 2>&1 | sed "s/^/$EPOCHREALTIME /" >>/work/errors; then
    now=${EPOCHREALTIME/./}
    longest=$((now - last > longest ? now - last : longest)) last=$now
    if [ -e /work/stop ]; then rm /work/stop; echo $((longest / 1000)); exit; fi
  fi
  sleep 0.05
done
echo "psql still can't write: $(tail -n 1 /work/errors)" >&2
exit 1
"#;

/// Does the work while psql writes, and gives the longest gap with its result.
pub(crate) async fn write_beside<T>(toolbox: &Toolbox, work: impl Future<Output = Result<T>>) -> Result<(T, u64)> {
    let work = async {
        let outcome = work.await;
        toolbox.bash("touch /work/stop").await?;
        outcome
    };
    let (outcome, gap) = tokio::join!(work, toolbox.bash(WRITE));
    Ok((outcome?, gap?.trim().parse()?))
}
