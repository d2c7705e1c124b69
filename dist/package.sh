#!/usr/bin/env bash
# Builds what users install into dist/out: for each architecture a tarball, and a .deb where dpkg-deb is there.
# The program is static: it needs no library of the machine that it runs on.
#   ARCHS="amd64 arm64"   builds for these; the default is this machine's architecture
#   PROGRAM=./redoubt     packs a program that is built already, as it is
set -euo pipefail
program=${PROGRAM:+$(realpath "$PROGRAM")}
cd "$(dirname "$0")/.."
version=$(sed -n 's/^const version = "\(.*\)"$/\1/p' cmd/redoubt/version.go)
out=$PWD/dist/out
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
packed=(--sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH")

archs=${ARCHS:-$(go env GOHOSTARCH)}
[ -z "$program" ] || archs=$(go version -m "$program" | sed -n 's/.*GOARCH=//p')
[ -n "$archs" ] || { echo "$program is not a Go program" >&2; exit 1; }

for arch in $archs; do
	root=$work/$arch/root
	install -d "$root"/{usr/bin,etc/redoubt,usr/lib/systemd/system,usr/share/man/man1,usr/share/bash-completion/completions} \
		"$root"/usr/share/{zsh/vendor-completions,fish/vendor_completions.d,doc/redoubt}
	if [ -n "$program" ]; then
		install "$program" "$root/usr/bin/redoubt"
	else
		echo "Compiling for $arch, which takes some minutes the first time" >&2
		CGO_ENABLED=0 GOOS=linux GOARCH=$arch go build -v -trimpath -ldflags "-s -w -X main.commit=$(git rev-parse --short=12 HEAD)" -o "$root/usr/bin/redoubt" ./cmd/redoubt
	fi
	echo "Packing for $arch" >&2
	install -m 0644 dist/redoubt.conf "$root/etc/redoubt/"
	install -m 0644 dist/systemd/redoubt.service "$root/usr/lib/systemd/system/"
	gzip -9n <dist/redoubt.1 >"$root/usr/share/man/man1/redoubt.1.gz"
	install -m 0644 dist/completion/redoubt.bash "$root/usr/share/bash-completion/completions/redoubt"
	install -m 0644 dist/completion/_redoubt "$root/usr/share/zsh/vendor-completions/"
	install -m 0644 dist/completion/redoubt.fish "$root/usr/share/fish/vendor_completions.d/"
	licenses=$work/$arch/THIRD-PARTY-LICENSES
	bash dist/licenses.sh "$root/usr/bin/redoubt" >"$licenses"
	install -m 0644 dist/monitoring/* dist/cache.conf dist/local.conf dist/haproxy.cfg dist/nginx.conf "$root/usr/share/doc/redoubt/"
	# Minimal systems keep only this file of a package's documentation.
	cat NOTICE <(echo) LICENSE <(echo) "$licenses" >"$root/usr/share/doc/redoubt/copyright"
	chmod 0644 "$root/usr/share/doc/redoubt/copyright"

	# The tarball has the same files, side by side.
	flat=redoubt-$version-linux-$arch
	mkdir "$work/$arch/$flat"
	cp "$root/usr/bin/redoubt" dist/redoubt.conf dist/systemd/redoubt.service dist/redoubt.1 LICENSE NOTICE README.md "$work/$arch/$flat"
	cp -r dist/completion dist/monitoring dist/cache.conf dist/local.conf dist/haproxy.cfg dist/nginx.conf "$licenses" "$work/$arch/$flat"
	tar -C "$work/$arch" "${packed[@]}" -c "$flat" | gzip -9n >"$out/$flat.tar.gz"
	echo "dist/out/$flat.tar.gz"

	command -v dpkg-deb >/dev/null || { echo "no .deb: dpkg-deb is not there"; continue; }
	install -d "$root/DEBIAN"
	size=$(du -sk --exclude=DEBIAN "$root" | cut -f1)
	sed -e "s/@VERSION@/$version/" -e "s/@ARCH@/$arch/" -e "s/@SIZE@/$size/" dist/deb/control >"$root/DEBIAN/control"
	install -m 0644 dist/deb/conffiles "$root/DEBIAN/"
	install -m 0755 dist/deb/{preinst,postinst,prerm,postrm} "$root/DEBIAN/"
	dpkg-deb --root-owner-group -Zxz -z1 --build "$root" "$out/redoubt_${version}_$arch.deb" >/dev/null
	echo "dist/out/redoubt_${version}_$arch.deb"
done
