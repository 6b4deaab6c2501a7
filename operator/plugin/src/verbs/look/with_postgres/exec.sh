#!/bin/sh
# Runs a program as if in the pod whose folder is $PGHOST. As with kubectl, the program runs on when this script is killed.
# With the arguments of `kubectl exec`, it finds that folder in $PODS.
here=$(dirname "$(realpath "$0")")
if [ "$1" = exec ]; then
  while [ "$2" != -c ]; do shift; done
  export PGHOST PGPORT=5432 PGUSER=postgres
  PGHOST=$(realpath "$PODS/$1") && [ -d "$PGHOST" ] || { echo "pods \"$1\" not found" >&2; exit 1; }
  shift 4
fi
[ -e "$PGHOST/pgherd" ] || ln -s "$here/program.sh" "$PGHOST/pgherd" 2>/dev/null
for argument; do
  shift
  [ "$argument" = /run/pgherd/bin/pgherd ] && argument=$PGHOST/pgherd
  set -- "$@" "$argument"
done
"$@"
exit
