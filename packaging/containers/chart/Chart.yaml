apiVersion: v2
name: watchword
description: A multi-factor authentication server that survives the loss of a machine
version: 0.0.0 # `make chart` gives the packed chart the version of the release
kubeVersion: ">=1.26.0-0"
