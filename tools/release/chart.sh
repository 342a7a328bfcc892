#!/bin/sh
# Packages the Helm chart without helm: tools/release/chart.sh DIRECTORY VERSION
#
# A chart package is an archive of the chart's directory. appVersion is the default image tag.
set -eu
cd "$(dirname "$0")/../.."
version=$2
file=$1/erlmcp-$version.tgz
staging=$(mktemp -d)
trap 'rm -rf "$staging"' EXIT

cp -r deploy/helm/erlmcp "$staging/"
sed -i -e "s/^version: .*/version: $version/" -e "s/^appVersion: .*/appVersion: \"$version\"/" "$staging/erlmcp/Chart.yaml"
tar -cf "$file" -I 'gzip -n' -C "$staging" --sort=name --owner=0 --group=0 --numeric-owner \
	--mode=u=rwX,go=rX --mtime="@$(tools/release/source_date.py)" erlmcp
echo "$file"
