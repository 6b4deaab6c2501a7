#!/usr/bin/env bash
# call.sh PEER FUNCTION : runs a function of a peer's file in this folder, inside the benchmark's root file system.
#   version                                            one line
#   prepare, backup, restore, archive_command, fetch   what each peer has; not all have all of them
#   recover, opening_words                             runs a recovered server until SIGTERM; what it logs when it takes writes
# In the environment: RESTORED (the folder to restore into), RATE (kB/s that the server may be read at, or empty),
# SEGMENTS (the names to fetch), STORED (bytes that pgherd's backup of this data takes in the store), LEVEL (of compression; only for pgherd),
# PGHOST (the instance's name for a tool on another host, which then connects with TLS).
set -euo pipefail
export PGHOST=${PGHOST:-/work/run} PGUSER=postgres PGDATABASE=postgres
if [[ $PGHOST != /* ]]; then export PGSSLMODE=verify-full PGSSLROOTCERT=/work/tls/ca.crt; fi
export MC_CONFIG_DIR=/work/mc AWS_SHARED_CREDENTIALS_FILE=/work/keys/aws AWS_CA_BUNDLE=/work/tls/ca.crt
PEER=$1
cd /work
# What a peer need not have.
prepare() { :; }
archive_command() { echo /bin/true; }
# As a recovery calls restore_command.
fetch() { for name in $SEGMENTS; do restore_wal "$name" "/work/fetched/$name"; done; }
# shellcheck source=/dev/null
. "/opt/peers/$PEER.sh"
"$2"
