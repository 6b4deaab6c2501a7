# shellcheck shell=bash
# A new replica that pgherd copies from the instance. The store takes no part.
version() { pgherd --version; }
restore() { bench-backup copy "$RESTORED"; }
