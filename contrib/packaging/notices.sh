#!/bin/sh
# Usage: notices.sh
# Prints the licences and notices of Go and of every module that the programs link on GOOS and GOARCH. It fails if a
# module has no licence file. Run it in the top directory of the source.
set -eu
export LC_ALL=C
go=${GO:-go}

# notice_files prints the paths of the licence and notice files that are directly in a directory.
notice_files() {
	find "$1/" -maxdepth 1 -type f ! -name '*.go' | grep -iE '/(licen[cs]e|copying|copyright|notice|patents)[^/]*$' || :
}

# section TITLE SOURCE TOP prints the files in the directory TOP, and in each directory from there down to the packages
# on standard input. A package that was copied from another project may have a licence of its own.
section() {
	if ! notice_files "$3" | grep -qiE '/(licen[cs]e|copying)[^/]*$'; then
		echo "make dist: $1 has no licence file in $3" >&2
		exit 1
	fi
	printf '\n======== %s\nSource code: %s\n' "$1" "$2"
	while read -r dir; do
		while [ "${#dir}" -ge "${#3}" ]; do
			echo "$dir"
			dir=${dir%/*}
		done
	done | sort -u | while read -r dir; do notice_files "$dir" | sort; done | while read -r file; do
		printf '\n-------- %s\n\n' "${file#"$3"/}"
		cat "$file"
	done
}

echo 'The distcache programs contain the following software, unmodified. Each part is under its own licence.'
root=$("$go" env GOROOT)
# Some distributions move Go's licence out of GOROOT. The Go project's modules have the same files.
[ -f "$root/LICENSE" ] || root=$("$go" list -m -f '{{.Dir}}' golang.org/x/sys)
echo "$root" | section "Go $("$go" env GOVERSION)" https://go.dev/dl/ "$root"

packages=$("$go" list -deps \
	-f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}' ./cmd/dc_...)
echo "$packages" | cut -d '|' -f 1,2 | sort -u | while IFS='|' read -r module top; do
	echo "$packages" | grep -F "$module|$top|" | cut -d '|' -f 3 |
		section "$module" "run \"go mod download -json $module\"" "$top"
done
