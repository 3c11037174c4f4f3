#!/usr/bin/env bash
# Benchmarks one connection per request, as C clients use, through dc_client to dc_server -memory. Both programs are
# taken from the directory BIN. Each CLIENTS argument is a number of concurrent clients to measure.
#
#     loadtest/short/run.sh [BIN [CLIENTS...]]
#
# The environment variables ROUNDS and SECONDS_EACH set the number of rounds and the length of each run (default 3).
# If OTHER is the path of another build's dc_server, with its dc_client in the same directory, the two builds alternate.
set -euo pipefail
export LC_ALL=C
cd "$(dirname "$0")/../.."
bin=${1:-bin}
shift || true
[ $# -gt 0 ] || set -- 1 16 64
command -v gcc >/dev/null || { echo "gcc is not installed: nothing was measured"; exit 0; }
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -r "$dir"' EXIT
gcc -O2 -Wall -o "$dir/short" loadtest/short/short.c

# start BUILD BIN starts the programs in the directory BIN. Their dc_client listens on the socket $dir/BUILD.
start() {
	"$2/dc_server" -memory -sessions 0 -listen "UNIX:$dir/$1.server" >>"$dir/$1.log" 2>&1 &
	"$2/dc_client" -listen "UNIX:$dir/$1" -server "UNIX:$dir/$1.server" >>"$dir/$1.log" 2>&1 &
	for _ in $(seq 200); do
		[ -S "$dir/$1" ] && [ -S "$dir/$1.server" ] && return
		sleep 0.05
	done
	echo "The programs in $2 did not start:" >&2
	cat "$dir/$1.log" >&2
	exit 1
}

# spread FORMAT reads one number per line, and prints their median and range in the printf format FORMAT.
spread() {
	sort -g | awk -v f="$1" '{ v[NR] = $1 }
		END { printf f " (" f " to " f ")\n", (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2, v[1], v[NR] }'
}

builds=(this)
start this "$bin"
if [ -n "${OTHER:-}" ]; then
	builds+=(other)
	start other "$(dirname "$OTHER")"
fi
for round in $(seq "${ROUNDS:-3}"); do
	for clients; do
		for i in "${!builds[@]}"; do
			build=${builds[(i + round) % ${#builds[@]}]}
			result=$("$dir/short" "$dir/$build" "$clients" "${SECONDS_EACH:-3}")
			echo "$build build, $result"
			echo "$result" | cut -d ' ' -f 3 >>"$dir/$build.$clients"
		done
	done
done

printf '\nRequests per second, as the median (lowest to highest round):\n'
for clients; do
	for build in "${builds[@]}"; do
		echo "$clients clients, $build build: $(spread %.0f <"$dir/$build.$clients")"
	done
	if [ -n "${OTHER:-}" ]; then
		ratios=$(paste "$dir/this.$clients" "$dir/other.$clients" | awk '{ print $1 / $2 }')
		echo "$clients clients, this divided by other: $(spread %.2f <<<"$ratios")"
	fi
done
