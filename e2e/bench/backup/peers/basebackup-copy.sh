# shellcheck shell=bash
# A new replica as most people make it: an uncompressed copy of the instance.
version() { pg_basebackup --version; }
restore() { pg_basebackup -X fetch -c fast -D "$RESTORED"; }
