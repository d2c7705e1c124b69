#!/usr/bin/env bash
# What continuous backup costs: bash bench/backup.sh ./redoubt. It needs redis-benchmark, redis-cli and GNU time.
# It overwrites a million keys with SETs of 64 bytes, alternately with and without a backup, and then restores CHANGES more.
set -euo pipefail
program=$1 port=${PORT:-7390} sets=${SETS:-3000000} changes=${CHANGES:-36000000} work=$(mktemp -d)
mkdir "$work/backup"
"$program" --port "$port" --dir "$work/data" --enable-protected-configs yes > "$work/log" 2>&1 &
node=$!
trap 'kill -9 $node 2>/dev/null || true; rm -rf "$work"' EXIT

cli() { redis-cli -p "$port" "$@" | tr -d '\r'; }
info() { cli INFO persistence | sed -n "s/^backup_$1://p"; }
write() { redis-benchmark -p "$port" -t set -r 1000000 -d 64 -P 64 -c 16 -n "$1" --csv | tail -n 1 | cut -d '"' -f 4; }
ticks() { awk '{ print $14 + $15 }' "/proc/$node/stat"; }
await_upload() {
	local revision
	revision=$(cli REVISION INFO | sed -n '/^current$/{n;p}')
	until [ "$(info revision)" -ge "$revision" ] && [ "$(info last_base_time)" -gt 0 ]; do sleep 0.2; done
}

until [ "$(cli PING 2>/dev/null)" = PONG ]; do sleep 0.1; done
write 3000000 > /dev/null
for url in "" "$work/backup" "" "$work/backup" "" "$work/backup"; do
	cli CONFIG SET backup-url "$url" > /dev/null
	[ -z "$url" ] || await_upload
	before=$(ticks) rate=$(write "$sets")
	[ -z "$url" ] || await_upload
	cpu=$(( ($(ticks) - before) * 1000000000 / $(getconf CLK_TCK) / sets ))
	echo "$([ -z "$url" ] && echo without || echo with) backup: $rate SETs a second, $cpu ns of CPU time each"
done

write "$changes" > /dev/null &
writer=$! lag=0
while kill -0 $writer 2>/dev/null; do
	now=$(info lag_ms) && lag=$(( now > lag ? now : lag ))
	sleep 0.2
done
await_upload
echo "highest lag: $lag ms; $(cli DBSIZE) keys; the node's peak memory: $(awk '/VmHWM/ { print $2 }' "/proc/$node/status") KB"
kill $node && wait $node
"$program" restore --from "$work/backup" --list
/usr/bin/time -f 'restore: %e s, %U + %S s of CPU time, peak memory %M KB' "$program" restore --from "$work/backup" --dir "$work/new" 2>&1 |
	tail -n 3
