# shellcheck shell=bash
# Processes that outlive the script which starts them. Sourced.

# A pid alone may since belong to someone else; pid and start time don't.
# Nothing is printed for one that has ended, though it may not be reaped yet.
start_time() { sed -E 's/^.*\) //' "/proc/$1/stat" 2>/dev/null | awk '$1 != "Z" && $1 != "X" {print $20}'; }

alive() { # NAME
  local pid started
  read -r pid started 2>/dev/null <"$STATE/run/$1.pid" || return 1
  [ -n "$started" ] && [ "$(start_time "$pid")" = "$started" ]
}

# ensure NAME CGROUP COMMAND... : starts it unless it runs. CGROUP is a file to
# enter it by (cgroup.procs), or - for none.
ensure() {
  local name=$1 cgroup=$2 pid
  shift 2
  if alive "$name"; then return 0; fi
  [ ! -e "$STATE/run/$name.pid" ] || log "$name was dead, starting it again"
  (
    [ "$cgroup" = - ] || echo "$BASHPID" >"$cgroup"
    ulimit -n 65536 2>/dev/null || true
    cd "$STATE" || exit 1
    # The lock of this script (fd 9) is not theirs to hold.
    exec setsid "$@" </dev/null >>"$STATE/log/$name.log" 2>&1 9>&-
  ) &
  pid=$!
  echo "$pid $(start_time "$pid")" >"$STATE/run/$name.pid"
}

stop() { # NAME
  local pid
  if alive "$1"; then
    read -r pid _ <"$STATE/run/$1.pid"
    kill "$pid"
    until_ok 20 "$1 to end" has_ended "$1"
  fi
  rm -f "$STATE/run/$1.pid"
}

has_ended() { ! alive "$1"; }

# The cgroup mounts: one line each, every v1 hierarchy or the v2 one.
cgroup_mounts() { awk '$3 == "cgroup" || $3 == "cgroup2" {print $2}' /proc/mounts; }
cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# The folder by which all of a node's processes can be frozen at once.
freezer_of() { if cgroup_v2; then echo "/sys/fs/cgroup/$1"; else echo "/sys/fs/cgroup/freezer/$1"; fi; }

freeze() {
  if cgroup_v2; then echo 1 >"$(freezer_of "$1")/cgroup.freeze"; else echo FROZEN >"$(freezer_of "$1")/freezer.state"; fi
}
thaw() {
  if cgroup_v2; then echo 0 >"$(freezer_of "$1")/cgroup.freeze"; else echo THAWED >"$(freezer_of "$1")/freezer.state"; fi
}

# proxy_up NODE [PERIOD] : runs a kube-proxy that changes the node's rules at most once in this period. One with another period is replaced.
proxy_up() {
  local name=kube-proxy-$1 period=--iptables-min-sync-period=${2:-1s} pid
  if alive "$name"; then
    read -r pid _ <"$STATE/run/$name.pid"
    if grep -qzxFe "$period" "/proc/$pid/cmdline"; then return 0; fi
    stop "$name"
  fi
  ensure "$name" "$(freezer_of "$1")/system/cgroup.procs" nsenter --net="/run/netns/$1" "$BIN/kube-proxy" \
    --kubeconfig="$STATE/proxy.kubeconfig" --hostname-override="$1" --proxy-mode=nftables "$period" \
    --cluster-cidr="$PODS" --conntrack-max-per-core=0 --healthz-bind-address=127.0.0.1:10256
}

# Every process of the cluster, by name.
components() {
  local n
  echo etcd apiserver socat-in socat-out controller-manager scheduler coredns provisioner
  for n in "${NODES[@]}"; do echo "containerd-$n kubelet-$n kube-proxy-$n"; done
  if has_enforcers; then echo "${NODES[@]/#/enforcer-}"; fi
}

# True once enforce.sh has run on this cluster.
has_enforcers() { [ -e "$STATE/run/enforcer-${NODES[0]}.pid" ]; }
