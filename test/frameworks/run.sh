#!/usr/bin/env bash
# Runs unchanged client libraries that use search and JSON against a node. It needs npm and micromamba, and installs the libraries into the
# user's cache.
#
#   test/frameworks/run.sh PROGRAM
set -euo pipefail
program=$1 port=${PORT:-20379} here=$(cd "$(dirname "$0")" && pwd)
cache=${FRAMEWORKS_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/redoubt-tests/frameworks}

mkdir -p "$cache/js"
if ! cmp -s "$here/package.json" "$cache/js/installed.json"; then
	cp "$here/package.json" "$cache/js"
	(cd "$cache/js" && npm install --no-audit --no-fund --ignore-scripts --no-package-lock && cp package.json installed.json)
fi
rm -f "$cache"/js/*.js
cp "$here"/*.js "$cache/js"
[ -x "$cache/py/bin/python" ] || micromamba create -q -y -p "$cache/py" -c conda-forge redisvl=0.16.0 redis-py=7.1.0

dir=$(mktemp -d) nodes=()
trap 'kill "${nodes[@]}"; wait; rm -rf "$dir"' EXIT

# start PORT [DIRECTIVE...]
start() {
	"$program" --bind 127.0.0.1 --dir "$dir/$1" --port "$@" >"$dir/$1.log" 2>&1 &
	nodes+=($!)
	until grep -qi 'ready to accept' "$dir/$1.log"; do
		kill -0 $! 2>/dev/null || { cat "$dir/$1.log"; exit 1; }
		sleep 0.1
	done
}
start "$port"
start $((port + 1)) --cluster-enabled yes
start $((port + 2))
start $((port + 3))

export REDIS_URL=redis://127.0.0.1:$port CLUSTER_URL=redis://127.0.0.1:$((port + 1))
export SHARD_ADDRESSES="127.0.0.1:$((port + 2)) 127.0.0.1:$((port + 3))" # the test makes them one cluster
status=0
(cd "$cache/js" && node --test --test-concurrency=1 --test-reporter=spec ./*.test.js) || status=1
"$cache/py/bin/python" -B "$here/redisvl_test.py" || status=1
exit $status
