#!/usr/bin/env bash
# What continuous backup costs: bash bench/backup.sh ./redoubt. It needs redis-benchmark, redis-cli, curl and GNU time.
# First it compares the throughput of a node with a backup and one without; PARTS=throughput or PARTS=restore runs only one part.
# Then it overwrites a million keys of 64 bytes CHANGES times, as fast as it can, and then restores them. The writes must take 20 seconds.
set -euo pipefail
program=$1 port=${PORT:-7390} changes=${CHANGES:-10800000} work=$(mktemp -d)
mkdir "$work/backup"
trap 'rm -rf "$work"' EXIT

# The two nodes take turns of a second. The interval is short, so that an upload falls into the turn whose writes it has.
if [ "${PARTS:-}" != restore ]; then
	plain="$program --port {port} --dir {dir}"
	for pipeline in 1 16; do
		go run ./bench/pairs -a "$plain" -b "$plain --backup-url $(mktemp -d -p "$work") --backup-interval 200ms" \
			-test SET -pipeline $pipeline -seconds 1 -rounds "${ROUNDS:-30}"
	done
	[ "${PARTS:-}" != throughput ] || exit 0
fi

"$program" --port "$port" --metrics-port $((port + 1)) --dir "$work/data" --enable-protected-configs yes --enable-debug-command yes \
	> "$work/log" 2>&1 &
node=$!
trap 'kill -9 $node 2>/dev/null || true; rm -rf "$work"' EXIT

cli() { redis-cli -p "$port" "$@" | tr -d '\r'; }
info() { cli INFO persistence | sed -n "s/^backup_$1://p"; }
await_upload() {
	local revision
	revision=$(cli REVISION INFO | sed -n '/^current$/{n;p}')
	until [ "$(info revision)" -ge "$revision" ] && [ "$(info last_base_time)" -gt 0 ]; do sleep 0.2; done
}

until [ "$(cli SET ready 1 2>/dev/null)" = OK ]; do sleep 0.1; done
awk 'BEGIN { for (i = 0; i < 1000000; i++) printf "SET key:%012d %064d\r\n", i, i }' | cli --pipe > /dev/null
cli CONFIG SET backup-url "$work/backup" > /dev/null
await_upload

redis-benchmark -p "$port" -t set -r 1000000 -d 64 -P 64 -c 16 -n "$changes" --csv > "$work/rate" &
writer=$! lag=0
curl --silent --noproxy 127.0.0.1 --output "$work/profile" "http://127.0.0.1:$((port + 1))/debug/pprof/profile?seconds=20" &
while kill -0 $writer 2>/dev/null; do
	now=$(info lag_ms) && lag=$((now > lag ? now : lag))
	sleep 0.2
done
await_upload
echo "$(tail -n 1 "$work/rate" | cut -d '"' -f 4) SETs a second; highest lag: $lag ms"
echo "the node's peak memory: $(awk '/VmHWM/ { print $2 }' "/proc/$node/status") KB"
kill $node && wait $node
"$program" restore --from "$work/backup" --list
/usr/bin/time -f 'restore: %e s, %U + %S s of CPU time, peak memory %M KB' "$program" restore --from "$work/backup" --dir "$work/new" 2>&1 |
	tail -n 3
echo "the backup's share of the node's CPU time:"
go tool pprof -top -nodefraction=0 -focus=backup/archive "$work/profile" 2>&1 | grep '^Showing nodes'
