# The functions that drive the guest. lib.sh sources this.
HERE=$(realpath "$(dirname "${BASH_SOURCE[0]}")") TREE=${TREE:-$PWD} REDOUBT=$(realpath "${REDOUBT:-./redoubt}")
export VM=${VM:-${XDG_CACHE_HOME:-$HOME/.cache}/redoubt-tests/guests}
RUN=$VM/run GUEST=10.77.0.2

debian_mirror() { apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p; }

wrong() { echo "WRONG: $*"; exit 1; }
broken() { echo "set-up: $*"; exit 2; }

# within SECONDS COMMAND...: repeats the command until it succeeds
within() {
	local end=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $end ] || return 1
		sleep 1
	done
}

# guest COMMAND: runs it as root in the guest
guest() {
	ssh -q -F none -i "$VM/key" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
		-o KexAlgorithms=curve25519-sha256 -o ConnectTimeout=20 -o ServerAliveInterval=30 root@$GUEST "$@"
}

# With VIRTUAL_TIME=1, each instruction takes 1 ns of the guest's time, so its timeouts do not see how slow the emulation is.
# The root disk has no write cache. With one, QEMU's NVMe can lose ext4's last commit at power_off, although `sync` has returned.
boot() {
	qemu-system-x86_64 -accel tcg ${VIRTUAL_TIME:+-icount shift=0} -cpu Nehalem -smp 1 -m 4096 -nodefaults -display none \
		-kernel "$VM/kernel" -append "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet mitigations=off cryptomgr.notests ${APPEND:-}" \
		-drive "file=$RUN/disk.qcow2,if=none,id=root,cache=unsafe" -device nvme,serial=1,drive=root,write-cache=off -serial "file:$RUN/console" \
		-drive "file=$RUN/spare.qcow2,if=virtio" \
		-nic tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci -daemonize -pidfile "$RUN/pid" "$@" 9>&- || broken "qemu did not start"
	within 400 guest -n true || broken "the guest did not boot: see $RUN/console"
}

# send ARGUMENTS-OF-TAR...: copies files to /root in the guest, much faster than SSH would
send() { tar -chf "$RUN/files.tar" "$@" && guest -n 'busybox wget -qO- http://10.77.0.1:8000/files.tar | tar -xm'; }

# Whatever the guest's kernel has not yet written is lost.
power_off() { kill -9 "$(cat "$RUN/pid")" && rm "$RUN/pid" && sleep 2; }

# Installs the newest .deb of `make package`, which starts the service.
install_package() {
	[ ! -e dpkg.log ] || return 0
	dpkg-deb -R "$(ls -t "$TREE"/dist/out/*_amd64.deb | head -1)" package || broken "run make package first"
	dpkg-deb -Znone -b package redoubt.deb >/dev/null # the guest would take a minute to decompress it
	send redoubt.deb && guest -n 'dpkg -i --force-confold redoubt.deb' >dpkg.log 2>&1 || broken "dpkg failed: $(tail -3 dpkg.log)"
}

# Builds the default image in the guest as redoubt:test, from the first stage of images.sh.
build_image() {
	[ ! -e image-built ] || return 0
	send --exclude=dist/out -C "$VM" build -C "$TREE" dist .dockerignore &&
		guest -n 'systemctl start docker && docker build --build-context build=build -f dist/container/Containerfile -t redoubt:test .' >docker.log 2>&1 ||
		broken "no image: $(tail -3 docker.log)"
	touch image-built
}

# load_image NAME: loads an archive of images.sh
load_image() {
	[ ! -e "$1.tar" ] || return 0
	ln -s "$VM/$1.tar" .
	guest -n "systemctl start docker && busybox wget -qO- http://10.77.0.1:8000/$1.tar | docker load -q" >/dev/null || broken "cannot load $1"
}

# prints TEXT COMMAND...: tells whether the output of a command contains a text
prints() { [[ $("${@:2}" 2>&1) = *"$1"* ]]; }

# ask PORT COMMAND...
ask() { timeout 20 redis-cli -h $GUEST -p "$@"; }

run_checks() {
	local check began code=0 result
	for check; do
		began=$SECONDS result=passed
		bash "$HERE/checks/$check" || result=FAILED code=1
		[ -z "${GUEST_STATE:-}" ] || guest -n 'docker ps -aq | xargs -r docker rm -fv' >/dev/null # the next check shares the guest
		echo "--- $check $result: $((SECONDS - began)) s"
	done
	return $code
}

# serves PORT: tells whether a server in the guest has finished loading
serves() { [ "$(ask "$1" exists none)" = 0 ]; }
