#!/usr/bin/env bash
# run.sh [REGEXP] builds a Debian guest, and runs the checks whose names match. See docs/design/testing.md.
# A check exits with 0, with 1 after a line "WRONG: ...", or with 2 if its set-up has failed.
set -euo pipefail
cd "$(dirname "$0")/../.."
source test/guests/guest.sh
packages="qemu-system-x86 qemu-utils mmdebstrap buildah e2fsprogs iproute2 openssh-client openssl curl redis-tools python3"
if ! dpkg -s $packages >/dev/null 2>&1; then
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $packages
fi
[ -e "$VM/base.img" ] || bash "$HERE/build.sh"
checks=$(ls "$HERE/checks" | grep -E "${1:-}") || broken "no check matches $1"
[[ ! $checks =~ chart ]] || [ -x "$VM/kube/bin/kubelet" ] ||
	micromamba create -q -y -p "$VM/kube" -c conda-forge kubernetes-{node,server,client}=1.34.3 kubernetes-helm=4.2.0 coredns etcd
[[ ! $checks =~ image|chart ]] || bash "$HERE/images.sh" >"$VM/images.log" 2>&1 || broken "no images: $(tail -5 "$VM/images.log")"

# The checks of the images share one guest, since loading the images takes longer than most of them. That guest runs in real time.
shared= separate= code=0
for check in $checks; do
	if [[ $check = image-* ]] && ! grep -q VIRTUAL_TIME "$HERE/checks/$check"; then
		shared+=" $check"
	else
		separate+=" $check"
	fi
done
[ -z "$shared" ] || bash "$HERE/share.sh" $shared || code=1
run_checks $separate && exit $code
