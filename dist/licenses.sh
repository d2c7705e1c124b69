#!/usr/bin/env bash
# licenses.sh PROGRAM prints the licenses and notices of Go and of every module that is linked into the program.
# It fails if a module has none.
set -euo pipefail
export LC_ALL=C
modules=$(go version -m "$1" | awk '$1 == "dep" { print $2 "@" $3 }')
[ -n "$modules" ] || { echo "$1 names no modules" >&2; exit 1; }

# show NAME FOLDER [OPTION...] includes subfolders, where modules keep the licenses of code that they have copied.
show() {
	local files file
	files=$(cd "$2" && find -L . "${@:3}" -type f -not -path '*/testdata/*' -not -name '*.go' \
		\( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' -o -iname 'patents*' \) | sort)
	[ -n "$files" ] || { echo "$1 has no license in $2" >&2; exit 1; }
	while read -r file; do
		printf '\n==== %s: %s ====\n\n' "$1" "${file#./}"
		cat "$2/$file"
	done <<<"$files"
}

echo "The program redoubt contains the following software, under these licenses."
root=$(go env GOROOT)
if [ -f "$root/LICENSE" ]; then
	show Go "$root" -maxdepth 1
else # Distributions move that file. The modules that Go bundles have the same text.
	show Go "$root/src/vendor/golang.org/x/net" -maxdepth 1
fi
go mod download $modules
go list -m -f '{{.Path}}@{{.Version}} {{.Dir}}' $modules | while read -r module folder; do
	show "$module" "$folder"
done
