#!/bin/sh
# Usage: images.sh DIST VERSION
# Builds the container image from each archive of VERSION that "make dist" has written to DIST. It saves the images
# there as files for "docker load" or "podman load", and adds them to SHA256SUMS. The Containerfile runs no command, so
# other architectures need no emulator.
set -eu
cd "$1"
version=$2
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

for archive in "distcache-$version"-linux-*.tar.gz; do
	if [ ! -f "$archive" ]; then
		echo "$1 has no archive of version $version. Run \"make dist VERSION=$version\" first." >&2
		exit 1
	fi
	name=${archive%.tar.gz}
	image=distcache:$(echo "$version" | tr '+~' '--')
	tar -C "$stage" -xzf "$archive"
	podman build --format docker --platform "linux/${name##*-}" -t "$image" -f "$stage/$name/deploy/Containerfile" \
		"$stage/$name"
	rm -f "$name.image.tar"
	podman save -o "$name.image.tar" "$image"
done
sha256sum distcache* >SHA256SUMS
