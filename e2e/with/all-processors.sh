#!/usr/bin/env bash
# all-processors.sh COMMAND... : lets the simulation run as many seeds at a time as the machine has processors.
set -euo pipefail
PGHERD_SIM_THREADS=${PGHERD_SIM_THREADS:-$(nproc)} exec "$@"
