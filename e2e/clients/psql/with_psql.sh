#!/usr/bin/env bash
# psql with `libpq-uri`. ../README.md describes the arguments and the output.
set -euo pipefail

# Other users can read a program's arguments, so the password comes from the key `pgpass`.
URI=$(sed -E 's|^([^:]*://[^:]*):[^@]*@|\1@|' "$1/libpq-uri")
export PGPASSFILE=$1/pgpass

run_psql() { psql -wXAtq -v ON_ERROR_STOP=1 -d "$URI" "$@"; }

write_until_error() { # KIND
  case $1 in
    idle) run_psql <<<'select write() \watch 2' ;;
    busy) run_psql -c 'select write()' -c 'select pg_sleep(3600)' ;;
    *) echo "this driver has no client of the kind $1" ;;
  esac
}

keep_writing() { # KIND
  local line outcome has_written
  while true; do
    has_written=false
    while read -r line; do
      [ -n "$line" ] || continue
      if [[ $line == server=* ]]; then outcome=wrote has_written=true; else outcome=failed; fi
      echo "$1 $EPOCHREALTIME $outcome $line"
    done < <(write_until_error "$1" 2>&1)
    $has_written || sleep 0.1
  done
}

if [ $# = 1 ]; then
  psql --version | cut -d' ' -f3
  run_psql -F $'\n' -c 'select current_user, current_database()'
fi
for kind in "${@:2}"; do keep_writing "$kind" & done
wait
