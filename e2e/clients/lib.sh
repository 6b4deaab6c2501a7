# shellcheck shell=bash
# Where the clients are, shared by the scripts of this folder. Sourced.
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/lib.sh"
CLIENTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
INSTALLED=$CACHE/clients
PGJDBC_VERSION=42.7.15

# on_node COMMAND... : runs it in the network of a node, for the caller's NAMESPACE and with a file in the caller's FOLDER.
# Names of Services are known there alone. The file is seen by the clients only: this machine's stays as it is.
on_node() {
  printf 'nameserver 172.30.0.1\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' \
    "$NAMESPACE" >"$FOLDER/resolv.conf"
  # shellcheck disable=SC2016
  unshare --mount sh -euc 'mount --bind "$0" /etc/resolv.conf; net=$1; shift; exec nsenter --net="$net" "$@"' \
    "$FOLDER/resolv.conf" "/run/netns/${NODES[0]}" "$@"
}
