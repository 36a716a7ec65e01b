#!/bin/sh
# Generates each library's copy of program.proto: sh clients/generate.sh [FOLDER]
# It needs Debian's protobuf-compiler and protoc-gen-go. Code from Debian 12 also works with every later version.
# It also needs the packages of `npm ci` in clients/node, or in the folder that NODE_PATH names.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=${1:-$here}
mkdir -p "$out/node/lib" "$out/go/internal/wire"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
notice='// Generated from program.proto by clients/generate.sh. DO NOT EDIT.'

# The messages get a package of their own. Go would refuse to start a program that also has the full contract.
{
    echo "$notice"
    sed -e '/^ *\/\//d' -e '/^$/d' -e 's/^package .*/package watchword.client;/' \
        -e 's|^option go_package .*|option go_package = "watchword/internal/wire";|' "$here/../docs/examples/program.proto"
    cat <<'END'
// The parts of google.rpc's error details that the libraries read.
message ErrorInfo { string reason = 1; map<string, string> metadata = 3; }
message RetryInfo { message Delay { int64 seconds = 1; int32 nanos = 2; } Delay retry_delay = 1; }
message Status { message Detail { string type_url = 1; bytes value = 2; } repeated Detail details = 3; }
END
} >"$work/watchword_client.proto"

protoc -I "$work" --go_out="paths=source_relative:$out/go/internal/wire" watchword_client.proto

to_json='JSON.stringify(require("protobufjs").loadSync(process.argv[1]).toJSON(), null, 2)'
json=$(NODE_PATH="${NODE_PATH:-}:$here/node/node_modules" node --print "$to_json" "$work/watchword_client.proto")
printf '%s\n/** @type {any} */\nconst descriptor = %s\nexport default descriptor\n' "$notice" "$json" \
    >"$out/node/lib/descriptor.js"
