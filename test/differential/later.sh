#!/usr/bin/env bash
# The short differential test against Redis 7.4, which this server announces, and against Redis 8, for the newer commands.
# It installs both from conda-forge with micromamba.
set -euo pipefail
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -o "$work/redoubt" ../../cmd/redoubt
go test -vet=off -c -o "$work/test" .

for version in 7.4.7 8.6.2; do
	echo "redis-server $version"
	micromamba create --yes --quiet --prefix "$work/$version" --override-channels --channel conda-forge "redis-server=$version"
	"$work/test" -test.timeout 10m -test.run TestDifferential -against "$work/$version/bin/redis-server" \
		-server "$work/redoubt --port {port} --dir {dir}" "$@"
done
