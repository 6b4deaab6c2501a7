#!/usr/bin/env bash
# postgres-17.sh COMMAND... : runs tests outside Kubernetes with the PostgreSQL of the tests' image, unless PGHERD_PG_BIN names
# one. The distribution's may be too old for incremental backups.
set -euo pipefail

[ -z "${PGHERD_PG_BIN:-}" ] || exec "$@"
exec "$(dirname "${BASH_SOURCE[0]}")/image-postgres.sh" 17 "$@"
