#!/usr/bin/env bash
# store.sh STORE COMMAND... : installs an object store, and runs tests outside Kubernetes on it instead of MinIO.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../cluster/conda-lib.sh"

case ${1:-} in
  versitygw) "$HERE/build.sh" versitygw ;;
  garage)
    need_packages socat
    use_server garage 2.2.0
    ;;
  seaweedfs) use_server seaweedfs 4.18 ;;
  azurite) "$CHECKOUT/e2e/kit/azurite.sh" ;;
  google) ;; # The tests have their own proxy, which stands before MinIO.
  *) die "the store must be versitygw, garage, seaweedfs, azurite or google, not '${1:-}'" ;;
esac
PGHERD_TEST_STORE=$1 exec "${@:2}"
