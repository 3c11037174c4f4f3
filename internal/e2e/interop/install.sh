#!/bin/sh
# install.sh PACKAGE...: installs Debian packages without starting their services. It must run as root. Packages
# that cannot be downloaded in time are skipped. Only dpkg itself runs without a timeout.
set -u
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
apt="apt-get -q -y -o Acquire::Retries=0 -o Acquire::http::Timeout=5 -o Acquire::https::Timeout=5
	-o DPkg::Lock::Timeout=20 --no-install-recommends"

policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
	trap 'rm -f "$policy"' EXIT
	trap 'exit 1' INT TERM HUP
	printf '#!/bin/sh\nexit 101\n' >"$policy"
	chmod 755 "$policy"
fi

known() {
	for package; do
		apt-cache show "$package" >/dev/null 2>&1 && echo "$package"
	done
}

[ "$(known "$@" | wc -l)" = $# ] || timeout 30 $apt update
set -- $(known "$@")
[ $# -gt 0 ] || exit 1
timeout 45 $apt install --download-only "$@" ||
	{ timeout 30 $apt update && timeout 45 $apt install --download-only "$@"; } || exit
$apt install --no-download "$@"
