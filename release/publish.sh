#!/usr/bin/env bash
# publish.sh : pushes pgherd's image and the charts, and writes the files of a release. It reads the environment:
#   REGISTRY   host/path; gets pgherd:TAG, charts/pgherd and charts/postgres-cluster. Log in with `docker login` first.
#   TAG        a version, by default Cargo.toml's. One that is published is never replaced.
#   PLATFORMS  by default linux/amd64 linux/arm64 windows/amd64
#   PROGRAMS   a folder as compile.sh fills it, to publish instead of compiling
#   DOWNLOADS  the URL under which you will offer the files, for krew's manifest
#   FILES      where they go, by default target/publish/TAG
set -euo pipefail
shopt -s nullglob
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

TAG=${TAG:-$VERSION}
FILES=$(realpath -m "${FILES:-$TARGET/publish/$TAG}")

# With a store of its own, which needs no mounts and leaves the user's images alone.
buildah() { command buildah --root "$TMP/images" --runroot "$TMP/run" --storage-driver vfs "$@"; }

# Nodes never pull a tag twice. The operator's chart is pushed last, so a run that broke off can be repeated.
refuse_published() {
  local answer
  if answer=$(helm show chart "oci://$REGISTRY/charts/pgherd" --version "$TAG" 2>&1); then
    die "$REGISTRY has pgherd $TAG already: choose another TAG"
  fi
  # Some registries answer so for a repository that is not there yet.
  grep -qiE 'not found|unknown:|denied|unauthorized' <<<"$answer" || die "could not ask REGISTRY=$REGISTRY: $answer"
}

build_image() {
  local programs=("$PROGRAMS"/linux/*/pgherd) program arch
  [ ${#programs[@]} -gt 0 ] || die "there is no linux/*/pgherd for the image: see PLATFORMS or PROGRAMS"
  sed '/^FROM scratch/,$!d' Dockerfile >"$TMP/Dockerfile"
  for program in "${programs[@]}"; do
    arch=$(basename "${program%/*}")
    release/image-root.sh "$TMP/$arch/image" pgherd "$program"
    buildah build --quiet --isolation chroot --pull-never --file "$TMP/Dockerfile" --platform "linux/$arch" --manifest pgherd \
      --build-context "compiled=$TMP/$arch" --label "org.opencontainers.image.version=$TAG" "$TMP/$arch" >/dev/null
  done
}

package_charts() {
  cp -r charts "$TMP/"
  sed -i "/^image:/,/^[a-z]/{s|repository: .*|repository: $REGISTRY/pgherd|; s|^  tag: .*|  tag: \"\"|}" "$TMP/charts/pgherd/values.yaml"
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
  is_registry "${REGISTRY:-}" || die "name a registry, in lower case and without https://: REGISTRY=registry.example.com/team"
  [[ $TAG =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || die "TAG=$TAG is no version, which charts need: try TAG=$VERSION-1"
  need_helm
  refuse_published
  need_packages buildah
  need_tool syft 1.44.0 "go install github.com/anchore/syft/cmd/syft@latest"
  TMP=$(mktemp -d)
  trap 'chmod -R u+w "$TMP"; rm -rf "$TMP"' EXIT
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
  release/manifest.sh "$OUT/install.yaml" "$REGISTRY/pgherd:$TAG" >/dev/null
  buildah manifest push --quiet --all --digestfile "$OUT/image.digest" pgherd "docker://$REGISTRY/pgherd:$TAG"
  (cd "$OUT" && sha256sum -- * >"$FILES/SHA256SUMS" && cp -- * "$FILES/")
  helm push "$OUT/postgres-cluster-$TAG.tgz" "oci://$REGISTRY/charts"
  helm push "$OUT/pgherd-$TAG.tgz" "oci://$REGISTRY/charts"
  echo "The files of the release are in $FILES. To install it:"
  echo "    helm install pgherd oci://$REGISTRY/charts/pgherd --version $TAG -n pgherd-system --create-namespace"
}

main
