# shellcheck shell=bash
# Servers from conda-forge for the tests without Kubernetes. Sourced.
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# Root runs some tests as the user postgres, which can't enter root's home.
if [ "$EUID" = 0 ]; then SERVERS=/var/cache/pgherd; else SERVERS=$CACHE; fi

# use_server PACKAGE VERSION : installs it once, and puts its programs first on PATH.
use_server() {
  local folder=$SERVERS/$1-$2
  export PATH=$folder/bin:$PATH
  if [ -e "$folder/installed" ]; then return 0; fi
  [ -n "$CONDA" ] || die "$1 $2 comes from conda-forge: install micromamba, mamba or conda"
  mkdir -p "$CACHE/log"
  with_heartbeat "$1 $2 from conda-forge" "$CACHE/log/$1.log" conda_create "$folder" "$1=$2"
  touch "$folder/installed"
}
