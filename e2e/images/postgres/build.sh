#!/usr/bin/env bash
# build.sh [MAJOR] : a PostgreSQL image from Debian's packages that imitates the official image `postgres`. It has the same folders, JIT, root
# as its user, the locale en_US.utf8, an entry point and a VOLUME, and no public CA certificates. No Debian has version 16, so that one
# comes from conda-forge.
# Writes $PGHERD_CACHE/images/postgres-MAJOR.tar, localhost/pgherd-postgres:MAJOR.
set -euo pipefail
FOLDER=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$FOLDER/../../cluster/conda-lib.sh"
. "$HERE/image-lib.sh"

MAJOR=${1:-17}
OUT=$IMAGES/postgres-$MAJOR.tar
MORE_VARIABLES=

# The options that bring the server into the image. create_main_cluster=false: an image holds programs, not a database.
choose_debian_server() {
  . "$FOLDER/debian.sh"
  local sample=/usr/share/postgresql/$MAJOR/postgresql.conf.sample
  [ "$MAJOR" -lt 18 ] || POSTGRES_PACKAGES+=",postgresql-$MAJOR-jit$FROM_SUITE"
  SERVER=(
    --include="$POSTGRES_PACKAGES"
    --essential-hook='mkdir -p "$1/etc/postgresql-common" && echo "create_main_cluster = false" >"$1/etc/postgresql-common/createcluster.conf"'
    --customize-hook="cd \"\$1\" && mv .$sample .$sample.dpkg && ln -s ../postgresql.conf.sample .$sample &&
      sed \"s/^#listen_addresses.*/listen_addresses = '*'/\" .$sample.dpkg >usr/share/postgresql/postgresql.conf.sample"
  )
}

# Its programs know the folder that they were installed into, so they get the same one in the image.
choose_conda_server() {
  (use_server postgresql "$MAJOR")
  SUITE=trixie SOURCES=("$MIRROR")
  # Unlike Debian's psql, this one would look for the socket in /tmp.
  MORE_VARIABLES=', "PGHOST=/var/run/postgresql"'
  SERVER=(
    --customize-hook="mkdir -p \"\$1$SERVERS\" \"\$1/usr/lib/postgresql\" && ln -s $SERVERS/postgresql-$MAJOR \"\$1/usr/lib/postgresql/$MAJOR\""
    --customize-hook="copy-in $SERVERS/postgresql-$MAJOR $SERVERS"
  )
}

# - The user comes first, so that the packages take the official image's uid instead of making one.
# - The manual pages go last, since the packages insist on them when set up.
# - pgherd must never run the entry point, so it is one that fails.
root_file_system() {
  bootstrap_debian --include=locales,tzdata,zstd \
    --essential-hook='echo "postgres:x:999:" >>"$1/etc/group"' \
    --essential-hook='echo "postgres:x:999:999::/var/lib/postgresql:/bin/bash" >>"$1/etc/passwd"' \
    --essential-hook='echo "postgres:!::0:::::" >>"$1/etc/shadow"' \
    "${SERVER[@]}" \
    --customize-hook='chroot "$1" localedef -i en_US -f UTF-8 en_US.UTF-8' \
    --customize-hook='ln -s /bin/false "$1/usr/local/bin/docker-entrypoint.sh"' \
    --customize-hook='rm -rf "$1"/etc/postgresql/*/main "$1"/var/lib/postgresql/* "$1"/etc/ssl/certs/* "$1"/usr/share/ca-certificates "$1"/usr/share/i18n' \
    --customize-hook='rm -rf "$1"/var/cache/debconf "$1"/var/log/* "$1"/usr/share/postgresql/*/man/man*/* "$1"/usr/share/zoneinfo/right' \
    --customize-hook='mkdir -p "$1/var/lib/postgresql/data" "$1/run/postgresql" && chroot "$1" chown -R postgres:postgres /var/lib/postgresql /run/postgresql && chmod 3777 "$1/run/postgresql"' \
    --customize-hook="chroot \"\$1\" su postgres -c '/usr/lib/postgresql/$MAJOR/bin/postgres --version'" \
    "$SUITE" "$1" "${SOURCES[@]}"
}

postgres_image() {
  if [ "$MAJOR" = 16 ]; then choose_conda_server; else choose_debian_server; fi
  need_bootstrap
  with_heartbeat "PostgreSQL $MAJOR image: root file system from Debian $SUITE" \
    "$CACHE/log/postgres-$MAJOR.log" root_file_system "$TMP/root.tar"
  docker_archive "$OUT" "localhost/pgherd-postgres:$MAJOR" "{
    \"Entrypoint\": [\"docker-entrypoint.sh\"], \"Cmd\": [\"postgres\"], \"StopSignal\": \"SIGINT\",
    \"Volumes\": {\"/var/lib/postgresql/data\": {}},
    \"Env\": [\"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/$MAJOR/bin\",
              \"LANG=en_US.utf8\", \"PG_MAJOR=$MAJOR\", \"PGDATA=/var/lib/postgresql/data\"$MORE_VARIABLES]}" "$TMP/root.tar"
  log "wrote $OUT ($(du -h "$OUT" | cut -f1))"
}

main() {
  mkdir -p "$IMAGES" "$CACHE/log"
  TMP=$(mktemp -d "$IMAGES/.tmp.XXXXXX")
  trap 'rm -rf "$TMP"' EXIT
  build_once "$OUT" "${BASH_SOURCE[0]}" "$FOLDER/debian.sh" "$HERE/image-lib.sh" -- postgres_image
}

main
