#!/usr/bin/env bash
# image-root.sh FOLDER NAME PROGRAM : the files of an image that holds one static program, as /usr/bin/NAME.
set -euo pipefail
umask 022

# A program that needs a library would run here and not in the image.
if [[ $(LC_ALL=C readelf -l "$3") = *'Requesting program interpreter'* ]]; then
  echo "error: $3 is not static: build it with this tree's .cargo/config.toml, and without RUSTFLAGS" >&2
  exit 1
fi
install -D -m 0755 "$3" "$1/usr/bin/$2"
install -D -m 0644 /etc/ssl/certs/ca-certificates.crt "$1/etc/ssl/certs/ca-certificates.crt"
install -d -m 1777 "$1/tmp"
printf 'root:x:0:0:root:/:/sbin/nologin\npgherd:x:65532:65532:pgherd:/tmp:/sbin/nologin\n' >"$1/etc/passwd"
printf 'root:x:0:\npgherd:x:65532:\n' >"$1/etc/group"
