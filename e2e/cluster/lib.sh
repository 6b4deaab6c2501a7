# shellcheck shell=bash
# Shared by the scripts of this folder: where things are, how they speak, which
# versions are used. Sourced, never run.

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CHECKOUT=${HERE%/e2e/cluster}
TARGET=${CARGO_TARGET_DIR:-$CHECKOUT/target}
CACHE=${PGHERD_CACHE:-${HOME:-/root}/.cache/pgherd}
if [ "$EUID" = 0 ]; then STATE=/var/lib/pgherd-cluster; else STATE=$CACHE/cluster; fi
STATE=${PGHERD_CLUSTER_DIR:-$STATE}
API_PORT=${PGHERD_API_PORT:-6443}
# A cluster that is up keeps the family that it was started with.
IP_FAMILY=$(cat "$STATE/ip-family" 2>/dev/null || echo "${PGHERD_IP_FAMILY:-4}")

GO_VERSION=1.26.8 # fetched only where there is no Go, or one too old

# What brings conda-forge's programs. Without one, or with PGHERD_KUBERNETES=source, all are compiled.
CONDA=
if [ "${PGHERD_KUBERNETES:-}" != source ]; then CONDA=$(type -P micromamba || type -P mamba || type -P conda || true); fi

# Anything that changes a program belongs in here: a new hash is a new folder.
bin_hash() { cat "$HERE"/tools/{go.mod,go.sum,coredns/main.go} ${CONDA:+"$HERE/tools/conda.txt"} | sha256sum | cut -c1-12; }
BIN=${PGHERD_BIN:-$CACHE/bin-$(bin_hash)}
# own_program NAME : the program that is built from the Go module in that folder.
own_program() { echo "$BIN/$1-$(cat "$HERE/$1"/{go.mod,go.sum,*.go} | sha256sum | cut -c1-12)"; }

NODES=(kn1 kn2 kn3)
# The label of the namespaces that the demo and the tests made.
MADE_HERE=pgherd.dev/made-by=demo

log() { printf '%s  %s\n' "$(date +%H:%M:%S)" "$*"; }
die() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}
# skip REASON : ends a test that can't run here. The runner of the tests knows this exit code.
skip() {
  printf 'skipped: %s\n' "$*"
  exit 77
}
need_root() { [ "$(id -u)" = 0 ] || die "${0##*/} must run as root (it makes network namespaces, mounts and cgroups)"; }
is_api_port_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$API_PORT") 2>/dev/null; }

# Which kind of cluster is up: embedded, kind or external (see cluster.sh).
engine() { cat "$STATE/engine" 2>/dev/null || echo embedded; }
is_embedded_up() { grep -qsx embedded "$STATE/engine"; }

# until_ok SECONDS WHAT COMMAND... : waits for a condition, never for a time.
until_ok() {
  local limit=$1 what=$2 start=$SECONDS
  shift 2
  until "$@" >/dev/null 2>&1; do
    [ $((SECONDS - start)) -lt "$limit" ] || die "after ${limit}s still waiting for: $what"
    sleep 0.2
  done
}

# show_progress SECONDS LOGFILE : rewrites the terminal's last line with the time and the log's last line.
show_progress() {
  local width
  width=$(tput cols 2>/dev/null || echo 80)
  printf '\r\033[K%d:%02d  %.*s' $(($1 / 60)) $(($1 % 60)) $((width - 9)) "$(last_line "$2")"
}
last_line() { tail -n 1 "$1" 2>/dev/null | tr -cd '[:print:]' | sed -E 's/^([0-9:]{8}|==>)? +//'; }

# with_heartbeat WHAT LOGFILE COMMAND... : runs a slow command with its output in a file, and shows the end of it if it fails.
# Meanwhile a terminal gets one line that moves, anything else a line every 30 s.
with_heartbeat() {
  local what=$1 file=$2 start=$SECONDS pid rc=0 next=30
  shift 2
  log "$what ..."
  # A process group of its own (set -m), so that an interrupt can take all of it
  # along; else a compiler would go on unseen.
  set -m
  "$@" >"$file" 2>&1 </dev/null &
  pid=$!
  set +m
  trap 'kill -- "-$pid" 2>/dev/null; exit 130' INT TERM
  while kill -0 "$pid" 2>/dev/null; do
    if [ -t 1 ]; then
      show_progress $((SECONDS - start)) "$file"
    elif [ $((SECONDS - start)) -ge "$next" ]; then
      log "$what ... ${next}s: $(last_line "$file" | cut -c1-80)"
      next=$((next + 30))
    fi
    sleep 0.5
  done
  wait "$pid" || rc=$?
  trap - INT TERM
  [ ! -t 1 ] || printf '\r\033[K'
  if [ "$rc" != 0 ]; then
    tail -n 30 "$file" >&2
    die "$what failed (exit $rc); all of its output: $file"
  fi
  log "$what: done in $((SECONDS - start))s"
}

# list_missing_packages NAME... : prints those of Debian's packages that are not installed.
list_missing_packages() {
  local p
  for p in "$@"; do
    dpkg-query -W -f='${Status}\n' "$p" 2>/dev/null | grep -q '^install ok installed' || echo "$p"
  done
}

# need_packages NAME... : installs those of Debian's packages that are missing.
need_packages() {
  local missing
  mapfile -t missing < <(list_missing_packages "$@")
  [ ${#missing[@]} -gt 0 ] || return 0
  command -v apt-get >/dev/null || die "not a Debian: please install the like of: ${missing[*]}"
  [ "$(id -u)" = 0 ] || die "packages are missing: sudo apt-get install ${missing[*]}"
  mkdir -p "$CACHE/log"
  (
    flock 8 # apt-get does not wait for another one
    with_heartbeat "apt-get update" "$CACHE/log/apt-update.log" apt-get update -q
    with_heartbeat "apt-get install ${missing[*]}" "$CACHE/log/apt-install-${missing[0]}.log" \
      env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "${missing[@]}"
  ) 8>"$CACHE/apt.lock"
}

# The operator, by its chart, with the images that are on the nodes.
install_pgherd() { install_chart "$HERE/../../charts/pgherd" --values "$HERE/values.yaml"; }

# install_chart FOLDER HELM-ARGUMENT... : the same with another chart.
install_chart() {
  helm upgrade --install pgherd "$@" --namespace pgherd-system --create-namespace --take-ownership --force-conflicts >/dev/null
  kubectl --namespace pgherd-system rollout status deployment/pgherd --timeout=180s >/dev/null
}

# provide_store_secrets NAMESPACE : creates the Secrets minio and minio-ca, with the keys and the CA of the local object store.
provide_store_secrets() {
  kubectl --namespace minio get secret minio-root minio-tls -o json | jq '.items
    | (.[0] | {apiVersion, kind, metadata: {name: "minio"}, data: {accessKeyId: .data.user, secretAccessKey: .data.password}}),
      (.[1] | {apiVersion, kind, metadata: {name: "minio-ca"}, data: (.data | {"ca.crt"})})' | kubectl --namespace "$1" apply -f - >/dev/null
}

# unpack_package NAME FOLDER : the files of a package that would start a server, or displace docker's, if it were installed.
unpack_package() {
  mkdir -p "$2"
  (
    cd "$2" || exit 1
    flock 8
    fetch() { apt-get download -qq -o APT::Sandbox::User=root "$1"; }
    # The package lists may be missing or stale.
    fetch "$1" 2>/dev/null || { apt-get update -qq && fetch "$1"; } || die "could not download the package $1"
    dpkg -x "$1"_*.deb . && rm "$1"_*.deb
  ) 8>"$CACHE/apt.lock"
}

# need_unpacked PROGRAM PACKAGE : puts a program of such a package on PATH.
need_unpacked() {
  export PATH=$PATH:$CACHE/packages/$2/usr/bin
  command -v "$1" >/dev/null || unpack_package "$2" "$CACHE/packages/$2"
}

# conda_create FOLDER WHAT... : installs packages of conda-forge there, anew.
conda_create() {
  rm -rf "$1"
  "$CONDA" create --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}"
}

# The registry that an external cluster pulls from. Our own nodes have their images as localhost/NAME.
registry() { cat "$STATE/registry" 2>/dev/null || echo localhost; }

is_registry() { [[ $1 =~ ^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)*$ && ${1%%/*} = *[.:]* ]]; }

# own_namespace NAME : makes it with our label, unless it exists.
own_namespace() {
  if kubectl get namespace "$1" >/dev/null 2>&1; then return 0; fi
  kubectl create namespace "$1" --dry-run=client -o yaml | kubectl label --local -f - -o yaml "$MADE_HERE" | kubectl create -f -
}

# Points kubectl and helm (and all else in $BIN) at the cluster that is up.
use_cluster() {
  if [ "$(engine)" = external ]; then
    KUBECONFIG=$(cat "$STATE/external")
  else
    KUBECONFIG=$STATE/admin.kubeconfig
  fi
  PGHERD_ENGINE=$(engine)
  PGHERD_REGISTRY=$(registry)
  PATH=$BIN:$TARGET/$(uname -m)-unknown-linux-gnu/debug:$PATH
  export KUBECONFIG PGHERD_ENGINE PGHERD_REGISTRY PATH
}
