#!/usr/bin/env bash
# publish.sh : pushes pgherd's image and the charts, and writes the files of a release. It reads the environment:
#   REGISTRY   host/path; gets the image. Log in with `docker login` first.
#   CHARTS     host/path; gets the charts pgherd, postgres-cluster and pgherd-store. By default REGISTRY/charts. Set it to REGISTRY
#              where the registry allows only two path segments; that is the default on Docker Hub.
#   IMAGE_NAME the image's name in REGISTRY. By default pgherd, or pgherd-operator where the chart has that place.
#   TAG        a version, by default Cargo.toml's. One that is published is never replaced.
#   PLATFORMS  by default linux/amd64 linux/arm64 windows/amd64
#   PROGRAMS   a folder as compile.sh fills it, to publish instead of compiling
#   DOWNLOADS  the URL under which you will offer the files, for krew's manifest
#   SOURCE     the URL of the repository, for the image's label. GitHub links the image to that repository.
#   FILES      where the files go, by default target/publish/TAG
set -euo pipefail
shopt -s nullglob
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

TAG=${TAG:-$VERSION}
REGISTRY=${REGISTRY:-}
case ${REGISTRY%%/*} in
  docker.io | *.docker.io) CHARTS=${CHARTS:-$REGISTRY} ;;
  *) CHARTS=${CHARTS:-$REGISTRY/charts} ;;
esac
if [ "$CHARTS" = "$REGISTRY" ]; then IMAGE_NAME=${IMAGE_NAME:-pgherd-operator}; fi
REPOSITORY=$REGISTRY/${IMAGE_NAME:-pgherd}
FILES=$(realpath -m "${FILES:-$TARGET/publish/$TAG}")

# With a store of its own, which needs no mounts and leaves the user's images alone.
buildah() { command buildah --root "$TMP/images" --runroot "$TMP/run" --storage-driver vfs "$@"; }

# refuse_published PLACE COMMAND... : ends the run if the command finds TAG there. Nodes never pull a tag twice.
refuse_published() {
  local answer
  if answer=$("${@:2}" 2>&1); then die "$1 has $TAG already: choose another TAG"; fi
  # Some registries answer so for a repository that is not there yet.
  grep -qiE 'not found|unknown:|(manifest|name) unknown|denied|unauthorized' <<<"$answer" || die "could not ask $1: $answer"
}

validate_settings() {
  is_registry "$REGISTRY" || die "name a registry, in lower case and without https://: REGISTRY=registry.example.com/team"
  is_registry "$CHARTS" || die "CHARTS=$CHARTS is no registry: write it in lower case and without oci://, as registry.example.com/team"
  is_registry "$REPOSITORY" || die "IMAGE_NAME=$IMAGE_NAME is no name of an image: use a-z, 0-9, '.', '_' and '-'"
  case $REPOSITORY in
    "$CHARTS/pgherd" | "$CHARTS/postgres-cluster" | "$CHARTS/pgherd-store") die "a chart would replace the image $REPOSITORY: choose another IMAGE_NAME or CHARTS" ;;
  esac
  [[ $TAG =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || die "TAG=$TAG is no version, which charts need: try TAG=$VERSION-1"
}

build_image() {
  local programs=("$PROGRAMS"/linux/*/pgherd) program arch
  [ ${#programs[@]} -gt 0 ] || die "there is no linux/*/pgherd for the image: see PLATFORMS or PROGRAMS"
  sed '/^FROM scratch$/,$!d' Dockerfile >"$TMP/Dockerfile"
  for program in "${programs[@]}"; do
    arch=$(basename "${program%/*}")
    release/image-root.sh "$TMP/$arch/image" pgherd "$program"
    buildah build --quiet --isolation chroot --pull-never --file "$TMP/Dockerfile" --platform "linux/$arch" --manifest pgherd \
      --build-context "compiled=$TMP/$arch" --label "org.opencontainers.image.version=$TAG" \
      ${SOURCE:+--label "org.opencontainers.image.source=$SOURCE"} "$TMP/$arch" >/dev/null
  done
}

package_charts() {
  cp -r charts "$TMP/"
  sed -i "/^image:/,/^[a-z]/{s|repository: .*|repository: $REPOSITORY|; s|^  tag: .*|  tag: \"\"|}" "$TMP/charts/pgherd/values.yaml"
  cp "$TMP/charts/pgherd/values.yaml" "$TMP/charts/pgherd/files/defaults.yaml"
  helm package --version "$TAG" --app-version "$TAG" --destination "$OUT" "$TMP"/charts/*/ >/dev/null
}

# Packs the plugin of each platform, and prints krew's manifest.
package_plugins() {
  local program os arch file archive
  sed "s/VERSION/v$TAG/" release/krew.yaml
  for program in "$PROGRAMS"/*/*/kubectl-pgherd*; do
    IFS=/ read -r os arch file <<<"${program#"$PROGRAMS/"}"
    archive=kubectl-pgherd-$TAG-$os-$arch.tar.gz
    tar --owner=0 --group=0 -czf "$OUT/$archive" LICENSE -C "${program%/*}" "$file"
    cat <<Y
  - selector: {matchLabels: {os: $os, arch: $arch}}
    uri: $(jq -n --arg uri "${DOWNLOADS:+${DOWNLOADS%/}/}$archive" '$uri')
    sha256: "$(sha256sum <"$OUT/$archive" | cut -d' ' -f1)"
    bin: $file
Y
  done
}

# Of Cargo.lock, so it also lists what only tests use.
write_sbom() {
  SYFT_CHECK_FOR_APP_UPDATE=false syft scan file:Cargo.lock --quiet --source-name pgherd --source-version "$TAG" \
    --select-catalogers=-file --output "cyclonedx-json=$OUT/pgherd.cdx.json"
}

main() {
  local platforms
  validate_settings
  need_helm
  need_packages buildah
  TMP=$(mktemp -d)
  trap 'chmod -R u+w "$TMP"; rm -rf "$TMP"' EXIT
  refuse_published "$CHARTS/pgherd" helm show chart "oci://$CHARTS/pgherd" --version "$TAG"
  refuse_published "$REPOSITORY" buildah manifest inspect "$REPOSITORY:$TAG"
  need_tool syft 1.44.0 "go install github.com/anchore/syft/cmd/syft@latest"
  OUT=$TMP/files
  if [ -z "${PROGRAMS:-}" ]; then
    PROGRAMS=$TMP/programs
    read -ra platforms <<<"${PLATFORMS:-linux/amd64 linux/arm64 windows/amd64}"
    release/compile.sh "$PROGRAMS" "${platforms[@]}"
  fi
  mkdir -p "$OUT" "$FILES"
  build_image
  package_charts
  package_plugins >"$OUT/pgherd.yaml"
  write_sbom
  release/manifest.sh "$OUT/install.yaml" "$REPOSITORY:$TAG" >/dev/null
  # First, so that a registry which refuses the charts' place gets no image, and the run can be repeated with the same TAG.
  helm push "$OUT/postgres-cluster-$TAG.tgz" "oci://$CHARTS" ||
    die "$CHARTS refused the chart. Log in, or, if the registry allows only two path segments, add CHARTS=$REGISTRY"
  helm push "$OUT/pgherd-store-$TAG.tgz" "oci://$CHARTS"
  buildah manifest push --quiet --all --digestfile "$OUT/image.digest" pgherd "docker://$REPOSITORY:$TAG"
  (cd "$OUT" && sha256sum -- * >"$FILES/SHA256SUMS" && cp -- * "$FILES/")
  helm push "$OUT/pgherd-$TAG.tgz" "oci://$CHARTS"
  echo "The files of the release are in $FILES. To install it:"
  echo "    helm install pgherd oci://$CHARTS/pgherd --version $TAG -n pgherd-system --create-namespace"
}

main
