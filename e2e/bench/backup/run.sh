#!/usr/bin/env bash
# run.sh BENCH-BACKUP PGHERD ARGUMENT... : runs the backup benchmark in namespaces of its own (processes, mounts, network),
# so that nothing of it outlives it, however it ends: not a server, not a mount, not a port. Its folder and its control
# groups go when it has ended.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../cluster/lib.sh"
BENCH=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
OUT=$(cd "$HERE/../.." && pwd)/target/bench
# As in place.rs.
NETWORKS=/run
BLKIO=/sys/fs/cgroup/blkio
MEMORY=/sys/fs/cgroup/memory

# add_host NAME SUBNET : a network namespace, joined to this one by a link that has the host's name on this side.
add_host() {
  local namespace=$NETWORKS/$1
  touch "$namespace"
  unshare --net="$namespace" true
  ip link add "$1" type veth peer name eth0 netns "$namespace"
  ip address add "$2.1/24" dev "$1"
  ip link set "$1" up
  nsenter --net="$namespace" ip -batch - <<END
link set lo up
address add $2.2/24 dev eth0
link set eth0 up
route add default via $2.1
END
  echo "$2.2 $1" >>"$NETWORKS/hosts"
}

# The store runs in this namespace, which also routes between the instance and the Job.
network() {
  mount -t tmpfs tmpfs "$NETWORKS"
  touch "$NETWORKS/store"
  mount --bind /proc/self/ns/net "$NETWORKS/store"
  ip link set lo up
  echo 1 >/proc/sys/net/ipv4/ip_forward
  printf '127.0.0.1 localhost\n10.0.1.1 store\n' >"$NETWORKS/hosts"
  add_host instance 10.0.1
  add_host job 10.0.2
  mount --bind "$NETWORKS/hosts" "$ROOT/etc/hosts"
}

# limit_disk BYTES REQUESTS : each for a second, where 0 is no limit.
limit_disk() {
  local number way
  number=$(<"/sys/class/block/${DISK##*/}/dev")
  for way in read write; do
    echo "$number $1" >"$BLKIO/blkio.throttle.${way}_bps_device"
    echo "$number $2" >"$BLKIO/blkio.throttle.${way}_iops_device"
  done
}

# A loop device with the limits of a cloud's disk. With cgroup v1, the kernel's own writes belong to the root group. So the limit is
# set there, and the tools must be in that group too.
add_limited_disk() {
  if ! grep -q ':blkio:/$' /proc/self/cgroup || [ ! -w "$BLKIO/blkio.throttle.write_bps_device" ] || [ ! -w /dev/loop-control ]; then return; fi
  truncate --size 64G "$WORK/disk"
  mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0,root_owner=999:999 "$WORK/disk"
  DISK=$(losetup --find --show --direct-io=on "$WORK/disk")
  limit_disk 125000000 3000
}

# A pod's limit also holds for the kernel's cache of its files.
add_limited_memory() {
  [ -w "$MEMORY/cgroup.procs" ] || return 0
  POD_GROUP=$MEMORY/${GROUPS_DIR##*/}
  mkdir "$POD_GROUP"
  echo 2G >"$POD_GROUP/memory.limit_in_bytes"
}

# Inside the namespaces, as their first process.
inside() {
  mount --bind "$BIN" "$ROOT/opt/bin"
  mount --bind "$BENCH/peers" "$ROOT/opt/peers"
  mount --bind "$WORK" "$ROOT/work"
  mount -t proc proc "$ROOT/proc"
  mount --rbind /dev "$ROOT/dev"
  mount -t tmpfs tmpfs "$ROOT/tmp"
  mount -t tmpfs tmpfs "$ROOT/run"
  chmod 1777 "$ROOT/tmp" "$ROOT/run"
  network
  if [ -n "$DISK" ]; then
    mount "$DISK" "$ROOT/work/limited"
    set -- --limited-disk "/sys/class/block/${DISK##*/}/stat" "$@"
  fi
  if [ -n "$POD_GROUP" ]; then set -- --limited-memory "$POD_GROUP" "$@"; fi
  exec "$WORK/bin/bench-backup" run --root "$ROOT" --groups "$GROUPS_DIR" --out "$OUT" --pgherd "$PGHERD" "$@"
}

random() { head -c "$1" /dev/urandom | od -An -tx1 | tr -d ' \n'; }

# A private CA, and one certificate for the stores and PostgreSQL.
certificates() {
  (
    cd "$WORK/tls"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=bench-ca -keyout ca.key -out ca.crt
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store -keyout private.key -out tls.csr
    openssl x509 -req -in tls.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 30 -out public.crt \
      -extfile <(printf 'subjectAltName=DNS:store,DNS:instance,IP:127.0.0.1,IP:10.0.1.1\nextendedKeyUsage=serverAuth\n')
  ) 2>"$WORK/log/openssl.log" || die "making the servers' certificate failed: $(cat "$WORK/log/openssl.log")"
}

# configure_link NAME PORT PROCESSES ASYNCHRONOUS : the files that link.rs copies into keys/. The last two arguments are pgBackRest's.
configure_link() {
  local folder=$WORK/keys/$1 name
  mkdir "$folder"
  for name in pgherd pgherd-local earlier earlier-local; do
    cat >"$folder/$name.json" <<END
{"store": {"endpoint": "https://store:$2", "bucket": "backups", "prefix": "$name", "pathStyle": true,
 "credentialsDir": "/work/keys", "caFile": "/work/tls/ca.crt"}, "cluster": "bench", "systemId": "", "backupId": ""}
END
  done
  cat >"$folder/pgbackrest.conf" <<END
[global]
repo1-type=s3
repo1-path=/pgbackrest
repo1-s3-bucket=backups
repo1-s3-endpoint=store
repo1-storage-port=$2
repo1-storage-ca-file=/work/tls/ca.crt
repo1-s3-uri-style=path
repo1-s3-region=us-east-1
repo1-s3-key=$(<"$WORK/keys/accessKeyId")
repo1-s3-key-secret=$(<"$WORK/keys/secretAccessKey")
repo1-bundle=y
repo1-retention-full=9
compress-type=zst
compress-level=1
process-max=$3
archive-async=$4
start-fast=y
log-level-console=warn
log-level-file=off
lock-path=/work/lock
spool-path=/work/spool

[bench]
pg1-path=/work/data
pg1-socket-path=/work/run
pg1-user=postgres
END
}

# Every tool reads the same random credentials from the file that it knows.
configure() {
  local user secret
  user=$(random 8)
  secret=$(random 20)
  printf %s "$user" >"$WORK/keys/accessKeyId"
  printf %s "$secret" >"$WORK/keys/secretAccessKey"
  printf '[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n' "$user" "$secret" >"$WORK/keys/aws"
  cp "$WORK/tls/ca.crt" "$WORK/mc/certs/CAs/"
  cat >"$WORK/mc/config.json" <<END
{"version": "10", "aliases": {"store": {"url": "https://store:9000", "accessKey": "$user", "secretKey": "$secret",
 "api": "s3v4", "path": "on"}}}
END
  configure_link direct 9000 2 n
  # As in hosted.rs.
  configure_link hosted 9100 16 y
  printf %s "$secret" | base64 >"$WORK/keys/accountKey"
  cat >"$WORK/keys/pgherd-azurite.json" <<END
{"store": {"endpoint": "https://store:10000", "bucket": "backups", "prefix": "pgherd", "pathStyle": true,
 "cloud": {"azure": {"account": "pgherdtest"}}, "credentialsDir": "/work/keys", "caFile": "/work/tls/ca.crt"},
 "cluster": "bench", "systemId": "", "backupId": ""}
END
  printf 'export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s\n' "$user" "$secret" >"$WORK/keys/env"
}

prepare() {
  mkdir -p "$WORK"/{azurite,bin,home,keys,limited,lock,log,mc/certs/CAs,run,spool,store,tls}
  install -m 0755 "$1" "$WORK/bin/bench-backup"
  # As e2e/images/pgherd/build.sh packs it.
  strip --strip-debug -o "$WORK/bin/pgherd" "$2"
  if [ -n "${PGHERD_E2E_EARLIER:-}" ]; then strip --strip-debug -o "$WORK/bin/pgherd-earlier" "$PGHERD_E2E_EARLIER/pgherd"; fi
  certificates
  configure
  chown -R 999:999 "$WORK"
  chmod -R go= "$WORK/keys" "$WORK/tls" "$WORK/mc"
}

# All processes of the namespaces die with their first one; the control groups are empty soon after.
clean_up() {
  local group
  kill -KILL "$INSIDE" 2>/dev/null || true
  wait "$INSIDE" 2>/dev/null || true
  if [ -d "$GROUPS_DIR" ]; then
    for group in "$GROUPS_DIR"/*/; do
      if [ -d "$group" ]; then until_ok 60 "the end of what runs in $group" rmdir "$group"; fi
    done
    rmdir "$GROUPS_DIR"
  fi
  if [ -n "$POD_GROUP" ]; then until_ok 60 "the end of what runs in $POD_GROUP" rmdir "$POD_GROUP"; fi
  if [ -n "$DISK" ]; then
    limit_disk 0 0
    losetup --detach "$DISK"
  fi
  rm -rf "$WORK"
}

main() {
  local program=$1 pgherd=$2 rc=0
  shift 2
  need_root
  ROOT=$("$BENCH/setup.sh")
  [ -x "$program" ] && [ -x "$pgherd" ] || die "no $program or no $pgherd: run \`make build\` first"
  WORK=$(mktemp -d "${PGHERD_BENCH_DIR:-$CACHE/bench}/work.XXXXXX")
  GROUPS_DIR=/sys/fs/cgroup
  if [ ! -e "$GROUPS_DIR/cgroup.controllers" ]; then GROUPS_DIR=/sys/fs/cgroup/cpuacct; fi
  GROUPS_DIR=$GROUPS_DIR/pgherd-bench-${WORK##*.}
  INSIDE=
  DISK=
  POD_GROUP=
  trap clean_up EXIT
  trap 'exit 130' INT TERM HUP
  mkdir "$GROUPS_DIR"
  prepare "$program" "$pgherd"
  add_limited_disk
  add_limited_memory
  mkdir -p "$OUT"
  PGHERD=$pgherd
  export ROOT WORK GROUPS_DIR PGHERD DISK POD_GROUP
  unshare --mount --net --pid --fork --kill-child --mount-proc "${BASH_SOURCE[0]}" --inside "$@" &
  INSIDE=$!
  wait "$INSIDE" || rc=$?
  return "$rc"
}

if [ "${1:-}" = --inside ]; then
  shift
  inside "$@"
else
  main "$@"
fi
