#!/usr/bin/env bash
# conda-postgres.sh MAJOR COMMAND... : runs tests outside Kubernetes with that version of PostgreSQL from conda-forge.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/conda-lib.sh"

# The agent looks on PATH, and the tests of backups read the variable.
use_server postgresql "$1"
PGHERD_PG_BIN=$(pg_config --bindir) exec "${@:2}"
