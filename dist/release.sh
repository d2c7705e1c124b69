#!/usr/bin/env bash
# Builds all files that a release publishes into an emptied dist/out. It needs dpkg-deb, and helm in PATH or in HELM.
# IMAGE is the repository from which the packaged chart pulls.
set -euo pipefail
cd "$(dirname "$0")/.."
helm=${HELM:-helm}
hash dpkg-deb "$helm"
version=$(sed -n 's/^const version = "\(.*\)"$/\1/p' cmd/redoubt/version.go)
[ "${TAG:-v$version}" = "v$version" ] || { echo "the tag is $TAG, but the program has the version $version" >&2; exit 1; }
grep -qx "appVersion: $version" dist/helm/redoubt/Chart.yaml || { echo "the chart is not that of the version $version" >&2; exit 1; }
rm -rf dist/out
PROGRAM='' ARCHS="amd64 arm64" bash dist/package.sh
cp -r dist/helm/redoubt dist/out/chart
sed -i "s|^  repository: redoubt\b|  repository: ${IMAGE:-redoubt}|" dist/out/chart/values.yaml
"$helm" package --destination dist/out dist/out/chart
rm -r dist/out/chart
cd dist/out
sha256sum redoubt* | tee SHA256SUMS
