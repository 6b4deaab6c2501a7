#!/usr/bin/env bash
# with-postgres-16.sh COMMAND... : runs tests outside Kubernetes with PostgreSQL 16, which no release of Debian has.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/conda-lib.sh"

# The agent looks on PATH, and the tests of backups read the variable.
use_server postgresql 16
PGHERD_PG_BIN=$(pg_config --bindir) exec "$@"
