#!/bin/sh
# Loads an image of this machine's build and packages into the container engine:
# tools/release/image.sh BUILD_DIR TAG [nodejs|haproxy]
#
# Unlike `docker build`, it needs no base image. A variant's name is appended to the tag. The layers
# remain in BUILD_DIR/image.
set -eu
cd "$(dirname "$0")/../.."
layers=$1/image
variant=${3:-}

python3 -B tools/release/image.py "$1" "$layers/base.tar"
[ -z "$variant" ] || python3 -B "tools/release/image_$variant.py" "$layers/$variant.tar"
python3 -B tools/release/image_archive.py "$layers/image.tar" "erlmcp:$2${variant:+-$variant}" "${variant:-base}" \
	"$layers/base.tar" ${variant:+"$layers/$variant.tar"}
docker load -q -i "$layers/image.tar"
