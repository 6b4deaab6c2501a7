#!/usr/bin/env bash
# quietly.sh WHAT LOGFILE COMMAND... : runs a slow command with its output in a file, and its progress on one line.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
mkdir -p "$(dirname "$2")"
with_heartbeat "$@"
