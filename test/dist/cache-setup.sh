#!/usr/bin/env bash
# cache-setup.sh runs the commands of docs/cache-setup.md, and of the pages that continue it, on the machines of machines.sh: three voters,
# a workstation, and the machine of an application.
# Run `make build package` first. It needs root.
set -euo pipefail
[ "${1:-}" = inside ] || exec timeout -s KILL 600 env -i PATH="$PATH" unshare --net --mount --pid --fork --mount-proc --kill-child bash "$0" inside
cd "$(dirname "$0")/../.."
source test/dist/machines.sh
create_machines 5

# These stand in for programs of the workstation.
ssh() {
	[ "$1" != -n ] || shift
	on "${1#root@10.0.0.}" "cd; ${*:2}"
}
scp() {
	local host=${!#} path
	path=${host#*:} host=${host%%:*}
	[[ $path == /* ]] || path=$HOME/$path
	cp "${@:1:$#-1}" "/proc/${machines[${host#root@10.0.0.}]}/root$path"
}
sudo() { "$@"; }
make() { command make --dry-run "$@" >/dev/null; }
apt-get() { dpkg -s "${@:2}" >/dev/null; }
# It does what Debian's haproxy.service does. Clients write during each reload, over one connection and over new ones.
systemctl() {
	local CONFIG=/etc/haproxy/haproxy.cfg pid=/run/haproxy/pid writers
	source /etc/default/haproxy
	case $* in
	"restart haproxy") mkdir -p /run/haproxy && haproxy -W -D -n 100 -f $CONFIG -p $pid -st $(cat $pid 2>/dev/null) ;;
	"reload haproxy")
		haproxy -c -q -n 100 -f $CONFIG
		replies "SET reloads 0" OK
		redis-cli -e -p 6380 --tls --cacert $setup/ca.crt -r 100 -i 0.01 INCR reloads >/dev/null &
		writers=$!
		for _ in $(seq 20); do redis-cli -e -p 6380 --tls --cacert $setup/ca.crt INCR reloads >/dev/null || exit; done &
		writers+=" $!"
		until [ "$(redis-cli -p 6380 --tls --cacert $setup/ca.crt GET reloads)" != '"0"' ]; do sleep 0.01; done
		kill -USR2 "$(cat $pid)"
		for pid in $writers; do wait $pid || fail "a request has failed during a reload of HAProxy"; done
		;;
	*) return 1 ;;
	esac
}
redis-cli() { command redis-cli --no-raw "$@"; }

# examples PAGE [FIRST [LAST]] prints the page's commands between those headings, as a script.
# A command whose output is shown is repeated until it prints the first line of that.
examples() {
	local line block= command=
	while IFS= read -r line; do
		case $block:$line in
		*:'```'*) echo "$command"; block=${line#'```'} command= ;;
		sh:*) echo "$line" ;;
		console:'$ '*) echo "$command"; command=${line#'$ '} ;;
		console:*) [ -z "$command" ] || printf 'prints %q %q\n' "$command" "$line"; command= ;;
		esac
	done < <(sed -n "/^${2:-}/,/^${3:-no heading}/p" "docs/$1")
}

# check tests what the page promises, but does not show.
check() {
	local name
	prints "env -u REDISCLI_AUTH redis-cli -p 6380 --tls --cacert $setup/ca.crt GET greeting" NOAUTH
	! redis-cli -e -p 6380 PING || fail "the cache answers without TLS"
	prints "redis-cli -p 6380 --tls --cacert $setup/ca.crt CONFIG GET maxmemory-policy" allkeys-adaptive
	# Unlike redis-cli, libraries check the name in the certificate.
	for name in "-verify_ip 127.0.0.1" "-verify_hostname localhost"; do
		prints "openssl s_client -brief -connect 127.0.0.1:6380 -CAfile $setup/ca.crt -x509_strict $name </dev/null" "Verification: OK"
	done
	for name in redoubt.conf users.acl node.key; do
		! on 2 "setpriv --reuid nobody cat /etc/redoubt/$name" || fail "any user can read $name"
	done
	prints "openssl s_client -connect $two:6379 </dev/null | openssl x509 -noout -serial" "$(openssl x509 -in $setup/$two/node.crt -noout -serial)"
}

# replies ARGUMENTS TEXT is prints for a command at the one address.
replies() { prints "redis-cli -p 6380 --tls --cacert $setup/ca.crt $1" "$2"; }

check_password() {
	replies "GET greeting" WRONGPASS
	export REDISCLI_AUTH=NEW-PASSWORD
	prints "./redoubt status --from $one:6379 --tls --cacert $setup/ca.crt | grep -c WARNING" 0
}

check_local() {
	local members="for i in \$(seq 6); do redis-cli -p 6380 --tls --cacert $setup/ca.crt RAFT INFO; done | grep -o '[0-9.]*:6379' | sort -u | xargs"
	prints "echo \"<\$($members)>\"" "<$two:6379>"
	on 2 "systemctl stop redoubt"
	prints "echo \"<\$($members)>\"" "<$one:6379 $three:6379>"
	prints "on 5 'env -u REDISCLI_AUTH setpriv --reuid nobody redis-cli -s /run/redoubt/redoubt.sock GET greeting'" NOAUTH
}

export HOME=/run/home
# The trigger that indexes man pages would take longer than the rest.
for i in 1 2 3 4 5; do on $i "mkdir $HOME; echo no-triggers >$HOME/.dpkg.cfg"; done
on 4 "cd '$PWD'; set -uo pipefail; $(declare -p machines; declare -f; examples "cache-setup.md"; echo check
	echo 'replies "ACL SETUSER shop on" OK'; examples "backups.md" "# Backups" "## Undo"; echo replies FLUSHDB OK
	examples "backups.md" "## Undo" "## Restore"; echo 'replies "GET greeting" hello; replies "SET greeting later" OK'
	examples "backups.md" "## Restore after" "## Continuous"; echo 'replies "GET greeting" hello; replies "ACL USERS" shop'
	examples "operations.md" "## Changing the password" "### "; echo check_password
	examples "local.md" "## A voter"; echo check_local)"
echo "the cache served behind one address, also without one member, after restores, with a new password, and at a local member"
