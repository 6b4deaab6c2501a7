#!/usr/bin/env bash
# node.sh cut|heal|freeze|thaw|slow|ip NODE : does to a node what happens to nodes.
#   cut    pulls its network cable: no API server, no other node, nothing; what
#          runs on it runs on.   heal plugs it in again.
#   freeze stops everything on it, as if the machine hung.   thaw lets it go on.
#   slow   lets it follow Services only every ten seconds, until it is healed.
#   ip     prints its address.
# node.sh list : the nodes that this can be done to.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$HERE/proc.sh"
. "$HERE/network.sh"

embedded() { # ACTION NODE
  need_root
  has_netns "$2" || die "no such node: $2 (there are ${NODES[*]})"
  case $1 in
    cut) disconnect "$2" ;;
    heal)
      connect "$2"
      proxy_up "$2"
      ;;
    slow) proxy_up "$2" 10s ;;
    freeze) freeze "$2" ;;
    thaw) thaw "$2" ;;
    ip) ip_of "$2" ;;
  esac
}

# In kind a node is a container; its only way out is its eth0.
in_kind() { # ACTION NODE
  case $1 in
    cut) docker exec "$2" sh -c 'ip route show default >/run/cut-route; ip link set eth0 down' ;;
    heal) docker exec "$2" sh -c 'ip link set eth0 up; ip route replace $(cat /run/cut-route)' ;;
    freeze) docker pause "$2" ;;
    thaw) docker unpause "$2" ;;
    slow) die "only a node of the embedded cluster can be slowed down" ;;
    ip) docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$2" ;;
  esac
}

if [ "$*" = list ]; then
  case $(engine) in
    embedded) printf '%s\n' "${NODES[@]}" ;;
    kind) kind get nodes --name pgherd ;;
  esac
  exit
fi
[[ $# = 2 && $1 =~ ^(cut|heal|freeze|thaw|slow|ip)$ ]] || die "usage: node.sh cut|heal|freeze|thaw|slow|ip NODE, or node.sh list"
case $(engine) in
  embedded) embedded "$1" "$2" ;;
  kind) in_kind "$1" "$2" ;;
  external) die "this cluster is not ours, its nodes are left alone" ;;
esac
