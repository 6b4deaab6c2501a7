# shellcheck shell=bash
# Starts clients that keep writing, and reads from their logs when they have written. Sourced. The caller sets LOGS.

# A client needs no more time than this after the new primary's first commit.
GOAL_SECONDS=2
# The answer names the server by its start, and tells from where the server sees the connection come.
SCHEMA="create table writes (at timestamptz default clock_timestamp(), role name default session_user);
  create function write() returns text language sql security definer begin atomic
    insert into writes default values
    returning format('server=%s client=%s', extract(epoch from pg_postmaster_start_time()), host(inet_client_addr()));
  end"
PROCESSES=()
# One entry for each client: ROUTE|DRIVER|KIND|LOG|PROCESS
WRITERS=()

# start_process LOG COMMAND... : gives it a process group of its own, so that its children can be stopped with it.
start_process() {
  set -m
  on_node env -i PATH="$PATH" HOME="$FOLDER" LANG=C.UTF-8 "${@:2}" >"$1" 2>&1 </dev/null &
  set +m
  PROCESSES+=($!)
  disown $!
}

stop_processes() {
  local process
  for process in "${PROCESSES[@]}"; do kill -KILL -- "-$process" 2>/dev/null || true; done
}

# start_driver NAME KEY KINDS COMMAND... : starts the clients of one driver for the caller's ROUTE, with the keys in its folder KEYS.
start_driver() {
  local kinds kind log=$LOGS/$ROUTE-${1//[^A-Za-z]/-}.log
  read -ra kinds <<<"$3"
  start_process "$log" "${@:4}" "$KEYS" "${kinds[@]}"
  for kind in "${kinds[@]}"; do
    until_ok 120 "the first write of the client \"$kind\" in $log" grep -q "^$kind [0-9.]* wrote " "$log"
    WRITERS+=("$ROUTE|$1|$kind|$log|${PROCESSES[-1]}")
  done
}

# list_new_writes KIND LOG... : prints the times of the writes that another server than FORMER has acknowledged, the earliest first.
list_new_writes() {
  awk -v kind="$1" -v former="$FORMER" '(kind == "any" || $1 == kind) && $3 == "wrote" && $4 != former {print $2}' "${@:2}" | sort -n
}

# count_back : prints how many clients have written on the new primary. It is one process, because it runs during the measurement.
count_back() {
  awk -v former="$FORMER" '$3 == "wrote" && $4 != former && !seen[FILENAME, $1]++ {count++} END {print count + 0}' \
    "$LOGS"/relay-*.log "$LOGS"/pooler-*.log
}

# count_writers PATTERN
count_writers() { printf '%s\n' "${WRITERS[@]}" | grep -cE "$1"; }

# find_last_source KIND LOG : prints the address from which the former primary saw the client's last write come.
find_last_source() {
  awk -v kind="$1" -v former="$FORMER" '$1 == kind && $3 == "wrote" && $4 == former {source = $5} END {print substr(source, 8)}' "$2"
}

# have_listeners_written_since TIME
have_listeners_written_since() {
  local writer route kind log
  for writer in "${WRITERS[@]}"; do
    IFS='|' read -r route _ kind log _ <<<"$writer"
    if [ "$route" = control ] || [ "$kind" != listening ]; then continue; fi
    list_new_writes listening "$log" | awk -v since="$1" '$1 >= since {found = 1} END {exit !found}' || return 1
  done
}

# judge_client KIND LOG FIRST-COMMIT
judge_client() {
  list_new_writes "$1" "$2" | awk -v first="$3" -v goal=$GOAL_SECONDS '
    NR == 1 {printf "%.2f s%s", $1 - first, ($1 - first > goal ? "  FAILED" : "")}
    END {if (!NR) printf "no write  FAILED"}'
}

# judge_control KIND LOG PROCESS : a control must have noticed nothing.
judge_control() {
  if ! kill -0 "$3" 2>/dev/null; then
    echo "has ended  FAILED"
  elif awk -v kind="$1" -v former="$FORMER" '$1 == kind {last = $3 " " $4} END {exit last != "wrote " former}' "$2"; then
    echo "still hangs"
  else
    echo "has noticed the loss  FAILED"
  fi
}

# report_writers FIRST-COMMIT LOST-POOLER : prints a row for each client, and fails if one has missed the goal.
report_writers() {
  local writer route driver kind log process result failed=0 row='%-18s %-26s %-10s %s\n'
  # shellcheck disable=SC2059
  printf "$row" route driver client "next write after the first commit"
  for writer in "${WRITERS[@]}"; do
    IFS='|' read -r route driver kind log process <<<"$writer"
    if [ "$route" = control ]; then
      result=$(judge_control "$kind" "$log" "$process")
    else
      result=$(judge_client "$kind" "$log" "$1")
    fi
    [[ $result != *FAILED ]] || failed=1
    [ "$(find_last_source "$kind" "$log")" != "$2" ] || route="pooler, lost"
    # shellcheck disable=SC2059
    printf "$row" "$route" "$driver" "$kind" "$result"
  done
  return $failed
}
