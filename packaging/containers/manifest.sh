#!/bin/sh
# Prints kubernetes.yaml. These values keep the objects, names, selectors, ports and claims that sites already have.
set -eu
echo '# Generated from the Helm chart by `make chart`. Replace the image with the name in your registry.'
"${HELM:-helm}" template watchword "$(dirname "$0")/chart" \
    --set image=watchword:latest,existingSecret=watchword,loadBalancer.enabled=true
