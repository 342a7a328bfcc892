#!/bin/sh
# Unpacks Debian's Glewlwyd, an OpenID Connect provider, into build/glewlwyd. Installing the package
# would set up a system service and a database. If this fails, the dependent tests are skipped.
cd "$(dirname "$0")/../.." || exit 1
[ -x build/glewlwyd/usr/bin/glewlwyd ] && exit 0
tools/deps/ensure.sh tools/deps/packages-glewlwyd.txt && mkdir -p build/glewlwyd && cd build/glewlwyd &&
	apt-get -q download glewlwyd && dpkg -x glewlwyd_*.deb . ||
	echo "deps: tests that need Glewlwyd will be skipped" >&2
