#!/usr/bin/env bash
# cluster.sh PACKAGE.deb installs the package on three machines, and follows the comments of its redoubt.conf: they must become one cluster. Then it
# upgrades, removes and installs the package again. It needs root.
set -euo pipefail
[ "${2:-}" = inside ] || exec unshare --net --mount --pid --fork --mount-proc --kill-child bash "$0" "$(realpath "$1")" inside
deb=$1 conf=/etc/redoubt/redoubt.conf
source "$(dirname "$0")/machines.sh"
create_machines 3
# says N COMMAND TEXT waits until the command prints the text on a machine.
says() { prints "on $1 ${2@Q}" "$3"; }

began=$SECONDS install="dpkg --no-triggers -i '$deb' >/dev/null"
for i in 1 2 3; do
	on $i "$install"
	says $i "redis-cli ping" PONG
done
for i in 1 2 3; do
	on $i "sed -Ei 's/^# (requirepass|masterauth|raft-bind|initial-cluster|unixsocket|unixsocketperm) /\1 /; s/^bind .*/bind 10.0.0.$i 127.0.0.1/; s/^raft-bind .*/raft-bind 10.0.0.$i/' $conf"
	on $i "$(on $i "sed -n 's/^# *systemctl/systemctl/p' $conf")"
done
export REDISCLI_AUTH=a-long-password
says 1 "redoubt status" "3 of 3 voters answer"
says 1 "redis-cli set greeting hello" OK
echo "three machines were a cluster after $((SECONDS - began)) s"

on 1 "systemctl stop redoubt; $install"
! on 1 "systemctl is-active redoubt" || fail "an upgrade started a stopped service"
says 2 "setpriv --reuid nobody redis-cli -s /run/redoubt/redoubt.sock get greeting" hello
on 1 "dpkg --no-triggers -r redoubt >/dev/null; $install; systemctl is-enabled redoubt >/dev/null" || fail "the service is disabled after a removal and an installation"
says 1 "redis-cli get greeting" hello
before=$(on 2 "cat /run/pid")
on 2 "$install"
[ "$(on 2 "cat /run/pid")" != "$before" ] || fail "an upgrade left the old program running"
says 2 "redis-cli get greeting" hello
on 3 "systemctl stop redoubt; rm $conf; $install" || fail "an upgrade needs the configuration file"
on 3 "dpkg --no-triggers --purge redoubt >/dev/null; ! systemctl is-enabled redoubt >/dev/null" || fail "the service is enabled after a purge"
echo "upgraded, removed, installed again and purged"
