#!/usr/bin/env bash
# Runs unchanged client libraries that use search and JSON against a node. It needs npm and micromamba, and installs the libraries into the
# user's cache.
#
#   test/frameworks/run.sh PROGRAM
set -euo pipefail
program=$1 port=${PORT:-24379} here=$(cd "$(dirname "$0")" && pwd)
cache=${FRAMEWORKS_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/redoubt-tests/frameworks}

mkdir -p "$cache/js"
if ! cmp -s "$here/package.json" "$cache/js/installed.json"; then
	cp "$here/package.json" "$cache/js"
	(cd "$cache/js" && npm install --no-audit --no-fund --ignore-scripts --no-package-lock && cp package.json installed.json)
fi
cp "$here"/*.test.js "$cache/js"
[ -x "$cache/py/bin/python" ] || micromamba create -q -y -p "$cache/py" -c conda-forge redisvl=0.16.0 redis-py=7.1.0

dir=$(mktemp -d)
"$program" --port "$port" --bind 127.0.0.1 --dir "$dir" >"$dir.log" 2>&1 &
node=$!
trap 'kill $node; wait $node; rm -rf "$dir" "$dir.log"' EXIT
until grep -qi 'ready to accept' "$dir.log"; do
	kill -0 $node 2>/dev/null || { cat "$dir.log"; exit 1; }
	sleep 0.1
done

export REDIS_URL=redis://127.0.0.1:$port
status=0
(cd "$cache/js" && node --test --test-concurrency=1 --test-reporter=spec ./*.test.js) || status=1
"$cache/py/bin/python" -B "$here/redisvl_test.py" || status=1
exit $status
