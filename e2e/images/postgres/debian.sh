# shellcheck shell=bash
# Where Debian has the PostgreSQL version $MAJOR. Sourced by the scripts that build images, after image-lib.sh.
# shellcheck disable=SC2034 # Those scripts read the variables.

FROM_SUITE=
POSTGRES_PACKAGES=postgresql-$MAJOR,postgresql-client-$MAJOR
SOURCES=("$MIRROR")
case $MAJOR in
  15) SUITE=bookworm ;;
  17) SUITE=trixie ;;
  18) SUITE=forky ;;
  19)
    # Only the suite experimental has it, as a release candidate.
    SUITE=sid FROM_SUITE=/experimental
    SOURCES+=("deb $MIRROR experimental main")
    POSTGRES_PACKAGES=postgresql-19/experimental,postgresql-client-19/experimental,libpq5/experimental
    ;;
  *) die "which Debian has PostgreSQL $MAJOR? 15, 17, 18 and 19 are known here" ;;
esac
