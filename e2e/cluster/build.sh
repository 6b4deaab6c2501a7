#!/usr/bin/env bash
# Builds the programs that the embedded cluster, the demo and the tests run, once, into $PGHERD_CACHE/bin-<hash of tools/>.
# tools/go.mod says which, and their versions; those of tools/conda.txt are downloaded where micromamba, mamba or conda is installed,
# and containerd is then the distribution's. versitygw has the version of the chart pgherd-store.
# What is there already is skipped, and an interrupted run goes on where it stopped.
#   build.sh               the embedded cluster's, and the tools
#   build.sh --tools-only  the tools, all that a cluster made by others needs: MinIO, mc, and kubectl and helm unless on PATH
#   build.sh --enforcer    the enforcer of NetworkPolicies, which only the tests need
#   build.sh --csi         the storage driver, which only the faults need
#   build.sh --lint        builds nothing, and checks the source of these two with gofmt and go vet
#   build.sh NAME...       just these
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

TOOLS=(kubectl helm minio mc)
CLUSTER=(kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy coredns
  containerd containerd-shim-runc-v2 ctr runc)
PACKAGES=(
  etcd-server etcd-client containernetworking-plugins nftables iptables conntrack iproute2 kmod socat
  busybox gcc libc6-dev pkg-config libseccomp-dev
  openssl ca-certificates curl jq util-linux procps
)

install_packages() {
  local etcd=there
  command -v etcd >/dev/null || etcd=new
  need_packages "${PACKAGES[@]}"
  # Debian starts an etcd of its own on installing the package; the cluster runs its own one in a namespace.
  if [ $etcd = new ] && [ -d /run/systemd/system ]; then systemctl disable --now etcd.service >/dev/null 2>&1 || true; fi
}

# Go >= 1.26, or one >= 1.21 which fetches the right toolchain by itself, is
# used as it is. Else Debian's old Go serves as a downloader: the toolchain is
# a module, checked against the checksum database like any other.
find_go() {
  export GOTOOLCHAIN=auto
  local minor=0
  if command -v go >/dev/null; then
    minor=$(GOTOOLCHAIN=local go env GOVERSION | sed -nE 's/^go1\.([0-9]+).*/\1/p')
  fi
  if [ "${minor:-0}" -ge 21 ]; then return 0; fi
  local own=$CACHE/go-$GO_VERSION module
  module=golang.org/toolchain@v0.0.1-go$GO_VERSION.linux-$(dpkg --print-architecture)
  if [ ! -x "$own/bin/go" ]; then
    if [ "${minor:-0}" -lt 11 ]; then
      need_packages golang-go
    fi
    with_heartbeat "Go $GO_VERSION from the module proxy" "$LOGS/go.log" fetch_go "$module" "$own"
  fi
  export PATH=$own/bin:$PATH
  export GOTOOLCHAIN=local
}

fetch_go() {
  local module=$1 own=$2 dir
  dir=$(cd / && GO111MODULE=on go mod download -json "$module" | jq -r .Dir)
  rm -rf "$own.tmp"
  cp -r "$dir" "$own.tmp"
  chmod -R u+w "$own.tmp"
  chmod +x "$own.tmp"/bin/* "$own.tmp"/pkg/tool/*/*
  # In a module's zip no other go.mod may exist; they are stored as _go.mod.
  find "$own.tmp" -name _go.mod -execdir mv {} go.mod \;
  mv "$own.tmp" "$own"
}

set_go_flags() {
  # Debug information would be thrown away by the linker. Fewer collections in the compiler cost some memory: 5 % less time.
  export GOFLAGS="-buildvcs=false -mod=readonly -trimpath -gcflags=all=-dwarf=false" GOGC=400
}

# compile NAME... : leaves them in $TMP. As one module has them all, a package that several use is compiled once; and as one
# `go build` makes them, no processor waits while another links.
compile() {
  local tools package packages=() version v=k8s.io/component-base/version
  set_go_flags
  cd "$HERE/tools"
  version=$(go list -m -f '{{.Version}}' k8s.io/kubernetes)
  # `go list tool` would download the modules of all tools.
  tools=$(go mod edit -json | jq -r '.Tool[].Path')
  for package in $tools; do
    if [[ " $* " = *" ${package##*/} "* && $package != */runc ]]; then packages+=("$package"); fi
  done
  if [ ${#packages[@]} -gt 0 ]; then
    CGO_ENABLED=0 go build -v -o "$TMP/" -ldflags "-s -w -X $v.gitVersion=$version -X $v.gitMajor=1 \
      -X $v.gitMinor=$(cut -d. -f2 <<<"$version") -X $v.gitTreeState=clean" "${packages[@]}"
  fi
  # A part of runc is C: it enters namespaces before Go's runtime starts.
  if [[ " $* " = *" runc "* ]]; then
    CGO_ENABLED=1 go build -v -o "$TMP/" -tags seccomp -ldflags "-s -w" github.com/opencontainers/runc
  fi
}

# build_own NAME : each of our programs is a module of its own, so that a change to it does not rebuild Kubernetes.
build_own() {
  [ ! -x "$(own_program "$1")" ] || return 0
  find_go
  set_go_flags
  with_heartbeat "compiling e2e/cluster/$1" "$LOGS/$1.log" \
    env CGO_ENABLED=0 go -C "$HERE/$1" build -v -o "$BIN/.$1" -ldflags "-s -w" .
  mv "$BIN/.$1" "$(own_program "$1")"
}

# The chart can change without a new folder, so a file notes the version.
build_versitygw() {
  local version
  version=$(sed -n 's|^image: .*/versitygw:||p' "$CHECKOUT/charts/pgherd-store/values.yaml")
  [ -n "$version" ] || die "charts/pgherd-store/values.yaml names no version of versitygw"
  if [ -x "$BIN/versitygw" ] && grep -qsxF "$version" "$BIN/.versitygw-version"; then return 0; fi
  find_go
  set_go_flags
  with_heartbeat "compiling versitygw $version" "$LOGS/versitygw.log" \
    env CGO_ENABLED=0 GOBIN="$BIN" go install -v -ldflags "-s -w" "github.com/versity/versitygw/cmd/versitygw@$version"
  echo "$version" >"$BIN/.versitygw-version"
}

lint_own() { # NAME
  local unformatted
  find_go
  set_go_flags
  cd "$HERE/$1"
  unformatted=$("$(go env GOROOT)/bin/gofmt" -l "$PWD")
  [ -z "$unformatted" ] || die "run gofmt -w on: $unformatted"
  CGO_ENABLED=0 go vet .
}

# Links the programs that conda-forge publishes into $BIN.
download() {
  local prefix=$BIN/conda name more=()
  [ ! -x "$BIN/runc" ] || return 0
  # On other processors, CoreDNS is compiled.
  [ "$(uname -m)" != x86_64 ] || more=(coredns=1.8.4)
  with_heartbeat "programs from conda-forge (PGHERD_KUBERNETES=source compiles them instead)" "$LOGS/conda.log" \
    conda_create "$prefix" --file "$HERE/tools/conda.txt" "${more[@]}"
  # Symbolic links, as runc finds its library beside its own folder. It comes last, and so tells that all are there.
  for name in "${TOOLS[@]}" "${CLUSTER[@]}"; do
    if [ -x "$prefix/bin/$name" ]; then ln -sf "conda/bin/$name" "$BIN/$name"; fi
  done
}

# The newest Kubernetes, which is compiled without conda, needs a newer containerd than distributions have.
unpack_containerd() {
  local name
  [ ! -x "$BIN/containerd" ] || return 0
  unpack_package containerd "$BIN/package"
  for name in ctr containerd-shim-runc-v2 containerd; do ln -sf "package/usr/bin/$name" "$BIN/$name"; done
}

main() {
  local wanted=("$@") missing=() name
  mkdir -p "$BIN" "$CACHE/log"
  LOGS=$CACHE/log
  # One builder at a time; a second one waits and then finds all done.
  exec 9>"$CACHE/build.lock"
  flock -n 9 || { log "another build.sh is at work, waiting for it"; flock 9; }
  case ${1:-} in
    '')
      wanted=("${CLUSTER[@]}" "${TOOLS[@]}")
      install_packages
      [ -z "$CONDA" ] || unpack_containerd
      ;;
    --enforcer)
      need_packages ipset
      build_own enforcer
      return
      ;;
    --csi)
      need_packages xfsprogs e2fsprogs
      build_own csi
      return
      ;;
    --lint)
      lint_own enforcer
      lint_own csi
      return
      ;;
    --tools-only)
      wanted=(minio mc)
      command -v kubectl >/dev/null || wanted+=(kubectl)
      [[ $(helm version --short 2>/dev/null) = v4* ]] || wanted+=(helm)
      need_packages busybox iproute2 procps
      ;;
  esac
  [ -z "$CONDA" ] || download
  for name in "${wanted[@]}"; do
    [ "$name" != versitygw ] || build_versitygw
    [ -x "$BIN/$name" ] || missing+=("$name")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  need_packages jq
  find_go
  TMP=$(mktemp -d "$BIN/.tmp.XXXXXX")
  trap 'rm -rf "$TMP"' EXIT
  log "building into $BIN (on two cores some minutes; a quarter of an hour with Kubernetes itself)"
  with_heartbeat "compiling ${#missing[@]} programs" "$LOGS/programs.log" compile "${missing[@]}"
  for name in "${missing[@]}"; do
    [ -x "$TMP/$name" ] || die "$HERE/tools/go.mod has no tool called $name"
    mv "$TMP/$name" "$BIN/$name"
  done
}

main "$@"
