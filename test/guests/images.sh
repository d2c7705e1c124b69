#!/usr/bin/env bash
# Builds the Containerfile outside the guest, with Buildah. It pulls no image: Debian's packages and this machine's Go and micromamba
# stand in for the base images. It leaves the result of the first stage in $VM/build, and archives for `docker load` in $VM.
set -euo pipefail
source "$(dirname "$0")/guest.sh"
export BUILDAH_ISOLATION=chroot BUILDAH_FORMAT=docker
buildah() { command buildah --root "$VM/images" --runroot "$VM/images-run" "$@"; }

# stand_in NAME SUITE PACKAGES
stand_in() {
	local container name=docker.io/$1
	[[ $1 == */* ]] || name=docker.io/library/$1
	! buildah inspect --type image "$name" >/dev/null 2>&1 || return 0
	container=$(buildah from scratch)
	mmdebstrap --variant=apt --include="$3" --dpkgopt='path-exclude=/usr/share/locale/*' "$2" - "$(debian_mirror)" |
		tar -x -C "$(buildah mount "$container")"
	buildah config --env PATH=/usr/local/go/bin:/usr/local/bin:/usr/sbin:/usr/bin "$container"
	buildah commit --rm "$container" "$name"
}
stand_in debian:trixie-slim trixie passwd
stand_in mambaorg/micromamba:2.3.3 trixie ca-certificates
stand_in debian:bookworm-slim bookworm passwd # for release 0.11.0
stand_in golang:1.26 bookworm ca-certificates,mawk # for release 0.11.0
stand_in golang:1.27 bookworm ca-certificates,mawk
stand_in haproxy:3.0 trixie haproxy
[ -e "$VM/haproxy.tar" ] || buildah push haproxy:3.0 "docker-archive:$VM/haproxy.tar:haproxy:3.0"

go mod download
build() {
	buildah build --pull-never --layers -f dist/container/Containerfile --target "$1" -t "$1" \
		--build-arg BUILDPLATFORM=linux/amd64 --build-arg TARGETARCH=amd64 -v "$(go env GOROOT):/usr/local/go:ro" \
		-v "$(command -v micromamba):/usr/local/bin/micromamba:ro" -v /etc/ssl/certs:/etc/ssl/certs:ro \
		-v "$(go env GOMODCACHE):/root/go/pkg/mod" -v "$(go env GOCACHE):/root/.cache/go-build" .
}
rm -rf "$VM/build" "$VM/redis.tar"
build build
stage=$(buildah from --pull-never build)
mkdir "$VM/build"
tar -c -C "$(buildah mount "$stage")" redoubt data skeleton THIRD-PARTY-LICENSES src/{LICENSE,NOTICE} etc/ssl/certs/ca-certificates.crt |
	tar -x -C "$VM/build"
buildah rm "$stage"
build redis
buildah push redis "docker-archive:$VM/redis.tar:redoubt:test-redis"

# The second image of release 0.11.0, which left Redis' files as they were.
[ ! -e "$VM/redis-0.11.0.tar" ] || exit 0
mkdir -p "$VM/0.11.0"
git archive "$(grep -oP '"0.11.0", "\K\w+' test/lib/release/release.go)" | tar -x -C "$VM/0.11.0"
(cd "$VM/0.11.0" && go mod download && build redis)
buildah push redis "docker-archive:$VM/redis-0.11.0.tar:redoubt:0.11.0-redis"
