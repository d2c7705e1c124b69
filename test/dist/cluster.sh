#!/usr/bin/env bash
# cluster.sh PACKAGE.deb installs the package on three machines, and follows the comments of its redoubt.conf: they must become one cluster. Then it
# upgrades, removes and installs the package again.
# A machine is a network namespace with private layers over /etc, /usr and /var, so nothing stays behind. It needs root. The script systemctl
# beside this one stands in for systemd.
set -euo pipefail
[ "${2:-}" = inside ] || exec unshare --net --mount --pid --fork --mount-proc --kill-child bash "$0" "$(realpath "$1")" inside
deb=$1 here=$(realpath "$(dirname "$0")") conf=/etc/redoubt/redoubt.conf machines=()
fail() { echo "$*"; tail -n 5 /run/machine?/run/log; exit 1; }
# on N COMMAND runs a command on a machine.
on() { nsenter -t "${machines[$1]}" -n -m bash -ec "$2"; }
# says N COMMAND TEXT waits until the command prints the text.
says() {
	local said end=$((SECONDS + 60))
	until said=$(on "$1" "$2" 2>&1 || true) && [[ $said == *"$3"* ]]; do
		[ $SECONDS -lt $end ] || fail "on machine $1, $2 says: $said; want: $3"
		sleep 0.3
	done
}

mount -t tmpfs none /run
ip link add bridge0 type bridge
ip link set bridge0 up
for i in 1 2 3; do
	own=/run/machine$i
	mkdir -p $own/{etc,usr,var}{,.work} $own/run/systemd/system
	unshare -n -m bash -c "touch $own/made; exec sleep infinity" &
	machines[i]=$!
	until [ -e $own/made ]; do sleep 0.05; done
	ip link add veth$i type veth peer name eth0 netns "${machines[i]}"
	ip link set veth$i master bridge0 up
	for dir in etc usr var; do on $i "mount -t overlay overlay -o lowerdir=/$dir,upperdir=$own/$dir,workdir=$own/$dir.work /$dir"; done
	on $i "mount --bind $own/run /run; ip link set lo up; ip addr add 10.0.0.$i/24 dev eth0; ip link set eth0 up"
	# A machine has systemd, and lacks the file by which images of containers start no services.
	on $i "install '$here/systemctl' /usr/bin/systemctl; rm -f /usr/sbin/policy-rc.d"
done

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
