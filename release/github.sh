#!/usr/bin/env bash
# github.sh check|publish|try : the steps of .github/workflows/release.yaml. All addresses come from GitHub's variables and REGISTRY_HOST.
#   check          refuses a tag that does not name the version in Cargo.toml
#   publish        runs publish.sh, and attaches its files to a new release on GitHub
#   try helm|yaml  installs that release into kubectl's current context, from its chart or its install.yaml, and runs try.sh
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

: "${REGISTRY_HOST:?}" "${GITHUB_SERVER_URL:?}" "${GITHUB_REPOSITORY:?}" "${GITHUB_REF_NAME:?}"
OWNER=${GITHUB_REPOSITORY%/*}
# The name of an image can't have capital letters, but that of an account can.
export REGISTRY=$REGISTRY_HOST/${OWNER,,} TAG=${GITHUB_REF_NAME#v} SOURCE=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
export DOWNLOADS=$SOURCE/releases/download/$GITHUB_REF_NAME FILES=${FILES:-$TARGET/publish/$TAG}

check_tag() {
  [ "${TAG%%-*}" = "${VERSION%%-*}" ] ||
    die "the tag is $GITHUB_REF_NAME, but Cargo.toml has the version $VERSION: use the tag v$VERSION, or one like v$VERSION-rc.1"
}

publish() {
  local is_prerelease=false
  [[ $TAG != *-* ]] || is_prerelease=true
  release/publish.sh
  gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease=$is_prerelease --title "pgherd $TAG" --notes-file - "$FILES"/* <<NOTES
CHANGELOG.md in [the sources]($SOURCE/tree/$GITHUB_REF_NAME) lists what is new. Install this release with one of these commands:

    helm install pgherd oci://$REGISTRY/charts/pgherd --version $TAG -n pgherd-system --create-namespace
    kubectl apply -f $DOWNLOADS/install.yaml
NOTES
}

# It does not log in to the registry, because users don't either.
try_release() {
  gh release download "$GITHUB_REF_NAME" --dir "$FILES"
  (cd "$FILES" && sha256sum --check --quiet SHA256SUMS)
  tar -C "$FILES" -xf "$FILES/kubectl-pgherd-$TAG-linux-$(dpkg --print-architecture).tar.gz" kubectl-pgherd
  case $1 in
    helm) helm install pgherd "oci://$REGISTRY/charts/pgherd" --version "$TAG" --namespace pgherd-system --create-namespace ;;
    yaml) kubectl apply -f "$FILES/install.yaml" ;;
  esac
  kubectl rollout status deploy/pgherd --namespace pgherd-system --timeout=5m ||
    die "the operator did not start. Check that the package $REGISTRY/pgherd is public."
  PATH=$FILES:$PATH release/try.sh "oci://$REGISTRY/charts/postgres-cluster" --version "$TAG"
}

check_tag
case $* in
  check) echo "$GITHUB_REF_NAME will be published to $REGISTRY." ;;
  publish) publish ;;
  "try helm" | "try yaml") try_release "$2" ;;
  *) die "usage: github.sh check | publish | try helm | try yaml" ;;
esac
