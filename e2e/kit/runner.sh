#!/bin/sh
# runner.sh PROGRAM ARGUMENT... : cargo starts each test program through this script. The tests in `agent` and `verification` run the
# product's code that starts PostgreSQL, which refuses root. So for root, this runs them as the user postgres.
set -eu
case ${1##*/} in
  agent-* | verification-*) [ "$(id -u)" = 0 ] || exec "$@" ;;
  *) exec "$@" ;;
esac

# That user can't enter root's home. It gets copies of the object stores, and the test program as an open file.
shared=/var/cache/pgherd
cache=${PGHERD_CACHE:-$HOME/.cache/pgherd}
for store in "$cache"/bin-*/minio "$cache"/bin-*/versitygw*; do
  copy=$shared${store#"$cache"}
  if [ -f "$store" ] && { [ ! -e "$copy" ] || [ -n "$(find "$store" -newer "$copy")" ]; }; then
    install -D "$store" "$shared/copy.$$"
    install -d "${copy%/*}"
    mv "$shared/copy.$$" "$copy"
  fi
done
exec 9<"$1"
shift
cd /
HOME=/tmp TMPDIR=/tmp PGHERD_CACHE=$shared exec setpriv --reuid=postgres --regid=postgres --clear-groups /proc/self/fd/9 "$@"
