#!/usr/bin/env bash
# Builds the Debian package, installs it, and runs the service's own command line as the service's user: it must answer within five seconds, and hold after
# kill -9 what it acknowledged. For machines that are made for tests: it needs root, port 6379, and leaves the package removed.
set -euo pipefail
cd "$(dirname "$0")/../.."

# example PAGE PREFIX runs the page's command that begins with the prefix. Root needs no sudo.
example() {
	local line page=$1
	[ -f "$page" ] || page=docs/$page
	line=$(grep -m 1 "^$2" "$page") || { echo "$1 has no command $2"; exit 1; }
	bash -c "${line#sudo }"
}
example "install.md" "make build"
./redoubt --version
rm -f dist/out/redoubt_*.deb # the page's pattern would match other versions and architectures
example "README.md" "make package"
example "README.md" "sudo dpkg"
unit=/usr/lib/systemd/system/redoubt.service server=
finish() {
	[ -z "$server" ] || kill "$server" 2>/dev/null || true
	dpkg --purge redoubt >/dev/null
	rm -rf /var/lib/redoubt
}
trap finish EXIT
! command -v systemd-analyze >/dev/null || systemd-analyze verify "$unit"
[ "$(stat -c '%U %a' /var/lib/redoubt)" = "redoubt 700" ] || { echo "the data directory is $(stat -c '%U %a' /var/lib/redoubt)"; exit 1; }
man -l /usr/share/man/man1/redoubt.1.gz >/dev/null 2>&1 || ! command -v man >/dev/null || { echo "the man page cannot be shown"; exit 1; }
bash -n /usr/share/bash-completion/completions/redoubt
redoubt --version | grep -q 'commit=' || { echo "--version does not name the commit"; exit 1; }
grep -qF 'error replies follow' /usr/share/doc/redoubt/copyright || { echo "the package lacks the NOTICE"; exit 1; }
for module in Go $(go version -m /usr/bin/redoubt | awk '$1 == "dep" { print $2 "@" $3 }'); do
	grep -qF "==== $module: " /usr/share/doc/redoubt/copyright || { echo "the package lacks the license of $module"; exit 1; }
done

serve() {
	local command began=$SECONDS
	command=$(sed -n 's/^ExecStart=//p' "$unit")
	setpriv --reuid redoubt --regid redoubt --clear-groups $command &
	server=$!
	until [ "$(redis-cli ping 2>/dev/null)" = PONG ]; do
		kill -0 "$server" && [ $((SECONDS - began)) -le 5 ] || { echo "no answer within five seconds"; exit 1; }
		sleep 0.1
	done
}
serve
[ "$(redis-cli set greeting hello)" = OK ]
kill -9 "$server"
wait "$server" 2>/dev/null || true
serve
[ "$(redis-cli get greeting)" = hello ] || { echo "a killed server lost what it acknowledged"; exit 1; }
echo "installed, started as its service says, killed and started again"
