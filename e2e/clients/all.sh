#!/usr/bin/env bash
# all.sh FOLDER : connects each client with what the files in FOLDER say, which are the keys of a connection Secret, and prints what came
# of it. Fails if one of them does not reach the role and the database that the Secret names. install.sh comes first.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ $# = 1 ] || die "usage: all.sh FOLDER"
KEYS=$(cd "$1" && pwd)
HOME_OF_CLIENTS=$(mktemp -d)
trap 'rm -rf "$HOME_OF_CLIENTS"' EXIT
FAILED=0
ROW='%-28s %-10s %-12s %s\n'

key() { cat "$KEYS/$1"; }

# Most clients say it in a line of its own, some of them above a page of other things.
say_why() {
  { grep -iE '(error|exception|fatal):' "$HOME_OF_CLIENTS/error" || cat "$HOME_OF_CLIENTS/error"; } |
    head -n 3 | tr '\n' ' ' | cut -c1-400
}

# try CLIENT KEY COMMAND... : the command prints its version, the role and the database. It has no environment but this, since PGPASSFILE
# or NODE_EXTRA_CA_CERTS of whoever runs it would change what is tried.
try() {
  local client=$1 key=$2 output version outcome=works
  shift 2
  output=$(cd "$HOME_OF_CLIENTS" && timeout 60 env -i PATH="$PATH" HOME="$HOME_OF_CLIENTS" LANG=C.UTF-8 "$@" \
    2>"$HOME_OF_CLIENTS/error") || outcome=failed
  version=$(head -n 1 <<<"$output")
  if [ "$outcome" = failed ]; then
    outcome="FAILED: $(say_why)"
  elif [ "$(tail -n +2 <<<"$output")" != "$(printf '%s\n%s' "$(key username)" "$(key dbname)")" ]; then
    outcome="FAILED: it reached $(tail -n +2 <<<"$output" | tr '\n' ' ')"
  fi
  [ "$outcome" = works ] || FAILED=$((FAILED + 1))
  # shellcheck disable=SC2059
  printf "$ROW" "$client" "${version#v}" "$key" "$outcome"
}

try_driver() { try "$1" "$2" "${@:4}" "$KEYS"; }

# quote TEXT : as a value of a connection string of libpq.
quote() { sed "s/[\\\\']/\\\\&/g; s/^/'/; s/\$/'/" <<<"$1"; }

try_psql() {
  local script='psql --version | cut -d" " -f3; psql -wXAtq -F "$1" -d "$2" -c "select current_user, current_database()"'
  local fields
  fields="host=$(key host) port=$(key port) user=$(quote "$(key username)") dbname=$(quote "$(key dbname)")"
  install -m 600 "$KEYS/pgpass" "$HOME_OF_CLIENTS/.pgpass"
  try psql pgpass sh -c "$script" psql $'\n' "$fields sslmode=$(key sslmode)"
  try "psql, verify-full" ca.crt sh -c "$script" psql $'\n' "$fields sslmode=verify-full sslrootcert=$KEYS/ca.crt"
  rm "$HOME_OF_CLIENTS/.pgpass"
  try psql uri sh -c "$script" psql $'\n' "$(key uri)"
  try psql uri-ro sh -c "$script" psql $'\n' "$(key uri-ro)"
}

# shellcheck disable=SC2059
printf "$ROW" client version key result
try_psql
each_driver try_driver
[ "$FAILED" = 0 ] || die "$FAILED of the clients did not connect with what the Secret says"
