# Machines for the scripts of this folder, which source this file in network, mount and PID namespaces of their own.
# A machine is a network namespace with private layers over /etc, /usr and /var, so nothing stays behind. The script systemctl stands in
# for systemd.
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")") machines=()

fail() {
	local pid
	echo "$*"
	for pid in "${machines[@]}"; do tail -v -n 15 "/proc/$pid/root/run/log" || true; done
	exit 1
}

# on N COMMAND runs a command on a machine.
on() { nsenter -t "${machines[$1]}" -n -m bash -ec "$2"; }

# prints COMMAND TEXT repeats the command until it prints the text.
prints() {
	local output end=$((SECONDS + 120))
	until output=$(eval "$1" 2>&1 || true) && [[ $output == *"$2"* ]]; do
		[ $SECONDS -lt $end ] || fail "$1 prints: $output; want: $2"
		sleep 0.3
	done
}

# create_machines N creates the machines 10.0.0.1 to 10.0.0.N.
create_machines() {
	local i own dir
	mount -t tmpfs none /run
	ip link add bridge0 type bridge
	ip link set bridge0 up
	for i in $(seq "$1"); do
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
}
