#!/bin/sh
# The entry point of the image that replaces Redis'. Options or a configuration file are for the server. Anything else is a command.
case ${1:--} in
-* | *.conf) exec redis-server "$@" ;;
*) exec "$@" ;;
esac
