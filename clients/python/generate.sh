#!/bin/sh
# Generates barista_client/_generated from barista.thrift with the Apache Thrift compiler. The output is not committed.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
description="$here/../../barista.thrift"
generated="$here/barista_client/_generated"

if ! command -v thrift >/dev/null 2>&1; then
  echo "generate: Apache Thrift's compiler is missing. On Debian: apt-get install thrift-compiler" >&2
  exit 1
fi

# Generate into a temporary directory and rename it, so that no program imports a partial package.
fresh="$generated.$$"
trap 'rm -rf "$fresh"' EXIT
mkdir "$fresh"
thrift --gen py -out "$fresh" "$description"
touch "$fresh/__init__.py"
rm -rf "$generated"
mv "$fresh" "$generated"
