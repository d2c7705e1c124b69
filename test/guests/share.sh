#!/usr/bin/env bash
# share.sh CHECK... runs checks in one guest.
. "$(dirname "$0")/lib.sh"
run_checks "$@"
