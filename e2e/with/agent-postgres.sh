#!/usr/bin/env bash
# agent-postgres.sh MAJOR COMMAND... : runs tests outside Kubernetes, in which the agent also starts that version of PostgreSQL.
set -euo pipefail

# The agent looks on PATH.
exec "$(dirname "${BASH_SOURCE[0]}")/image-postgres.sh" "$1" bash -c 'PATH=$PGHERD_PG_BIN:$PATH exec "$@"' bash "${@:2}"
