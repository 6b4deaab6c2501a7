#!/usr/bin/env bash
# Clients of the poolers of cluster c. It runs in a pod with psql; the test sets PGPASSWORD and appends a call.
set -euo pipefail
export PGHOST=c-pooler PGPORT=5432 PGUSER=app PGDATABASE=app PGSSLMODE=require

sql() { psql -XAtq -v ON_ERROR_STOP=1 "$@" </dev/null; }

# leftovers POOLER: what later clients see of an earlier one's session.
leftovers() {
  sql -h "$1" -c "SET search_path = tenant"
  sql -h "$1" -c "CREATE TEMP TABLE mine (); SET statement_timeout = '77s'; SET ROLE pg_database_owner"
  for _ in {1..10}; do
    sql -h "$1" -c "SELECT current_setting('statement_timeout'), current_setting('search_path'), current_user, to_regclass('mine')"
  done | sort -u
}

# The schema of clients that ask for one, or the refusal.
schemas() {
  for _ in {1..4}; do
    PGOPTIONS=-csearch_path=tenant sql -c 'SHOW search_path' -c 'SHOW search_path' 2>&1 || true
  done
}

# prepared SECONDS: runs a prepared statement whose result changes with the table.
prepared() {
  pgbench -n -M prepared -c 8 -T "$1" -f <(echo 'SELECT * FROM planned, pg_sleep(0.01)') </dev/null
}

# The names that PostgreSQL sees of clients with a name and without one.
names() {
  for name in own '' own '' own ''; do
    sql -d "application_name='$name' fallback_application_name=''" -c "SELECT '[' || current_setting('application_name') || ']'"
  done | LC_ALL=C sort -u
}

# hold NAME COUNT: opens sessions that each run one statement and stay, also after this script has ended.
hold() {
  echo 'SELECT pg_sleep(600)' >/tmp/hold.sql
  PGAPPNAME=$1 setsid pgbench -n -t 1 -c "$2" -f /tmp/hold.sql </dev/null &>/dev/null &
}

# Changes the search_path in each of many transactions.
change_paths() {
  for _ in {1..40}; do echo 'SET search_path = tenant;'; done | psql -Xq -v ON_ERROR_STOP=1
}

# cancel NAME: starts 8 queries, presses Ctrl-C on all once the table NAME exists, and counts those that were cancelled.
cancel() {
  {
    local clients=()
    for _ in {1..8}; do
      psql -Xq -c "SELECT pg_sleep(60) AS $1" </dev/null 2>&1 &
      clients+=($!)
    done
    until ((SECONDS > 60)) || sql -h c-rw -c "TABLE $1" &>/dev/null; do sleep 0.2; done
    kill -INT "${clients[@]}"
    wait
  } | grep -c 'canceling statement due to user request'
}
