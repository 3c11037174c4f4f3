#!/bin/sh
# Usage: docs.sh TOP GUIDES
# Copies the documentation for a package: README.md into the directory TOP, and the guides, with the files that they
# link to, into TOP/GUIDES. GUIDES is "docs", as in the repository, or ".".
set -eu
top=$1 guides=$2
from=$(dirname "$0")/../..
mkdir -p "$top/$guides/man" "$top/$guides/systemd" "$top/$guides/wireshark"

# Packages have no source code, so a link to a Go package becomes its text.
unlink_source='s,\[([^]]*)\]\((\.\./)*(cmd|contrib|internal|loadtest|proxy|raftstore|snoop|wire)(/[^)]*)?\),\1,g'
# If the guides are in TOP itself, their links to README.md and the pages beside it lose the "../", and their own
# README.md needs another name.
up=../ index=README.md
if [ "$guides" = . ]; then up='' index=index.md; fi
for page in README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md; do
	sed -E -e "$unlink_source" -e "s,\]\(docs/README\.md,](docs/$index,g" -e "s,\]\(docs/,]($guides/,g" \
		"$from/$page" >"$top/$page"
done
for page in "$from"/docs/*.md; do
	name=${page##*/}
	if [ "$name" = README.md ]; then name=$index; fi
	sed -E -e "$unlink_source" -e "s,\]\(\.\./([A-Z]+\.md),]($up\1,g" "$page" >"$top/$guides/$name"
done
for page in "$from"/docs/*/*.md; do
	copy=$top/$guides/${page#"$from"/docs/}
	mkdir -p "${copy%/*}"
	sed -E -e "$unlink_source" -e "s,\]\(\.\./README\.md,](../$index,g" \
		-e "s,\]\(\.\./\.\./([A-Z]+\.md),](../$up\1,g" "$page" >"$copy"
done
cp "$from/LICENSE" "$top"
cp "$from/docs/alerts.yml" "$from/docs/grafana-dashboard.json" "$from"/docs/*.png "$from"/docs/*.svg "$top/$guides"
cp "$from"/docs/man/*.[18] "$top/$guides/man"
cp "$from"/docs/systemd/*.service "$from"/docs/systemd/*.socket "$top/$guides/systemd"
cp "$from/docs/wireshark/distcache.lua" "$top/$guides/wireshark"
