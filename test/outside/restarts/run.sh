#!/usr/bin/env bash
# Installs the clients, and runs the full form of the test. It needs root, Debian and micromamba. Arguments go to the test.
set -euo pipefail
cd "$(dirname "$0")"
packages="haproxy nginx-light libnginx-mod-stream nftables redis-server python3-redis ruby-redis php-cli php-redis iproute2"
if ! dpkg -s $packages >/dev/null 2>&1; then
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $packages
fi
# Debian 12 has redis-py 4.3.4, whose cluster client cannot replace a master that is down.
python=${XDG_CACHE_HOME:-$HOME/.cache}/redoubt-tests/redis-py-7.1.0
[ -x "$python/bin/python" ] || micromamba create -q -y -p "$python" -c conda-forge redis-py=7.1.0
export REDOUBT_TEST_STRICT=1
exec go test -vet=off -tags invariants -count=1 -timeout 3h -v . -run Campaign -args -python "$python/bin/python" -rounds 3 "$@"
