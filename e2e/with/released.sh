#!/usr/bin/env bash
# released.sh COMMAND... : runs a command with PGHERD_RELEASED set to backups of released versions: the caller's, or those of `make samples`.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"

if [ -z "${PGHERD_RELEASED:-}" ]; then
  [ -d "$TARGET/samples" ] || skip "PGHERD_RELEASED names no backups of released versions, and \`make samples\` has made none"
  PGHERD_RELEASED=$(realpath "$TARGET/samples")
fi
export PGHERD_RELEASED
exec "$@"
