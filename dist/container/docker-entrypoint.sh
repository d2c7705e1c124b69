#!/bin/dash
# The entry point of the image that replaces Redis'. Options or a configuration file are for the server. Anything else is a command.
case ${1:--} in
-* | *.conf) set -- redis-server "$@" ;;
esac
case $1 in
redis-server | valkey-server) export REDOUBT_LEAVE_ROOT=1 ;; # only here does Redis' image change the user
esac
case ${1##*/} in
redis-server | valkey-server) set -f && set -- "$@" ${VALKEY_EXTRA_FLAGS:-} ;;
esac
exec "$@"
