apiVersion: v2
name: pingward
description: Supers, validators or followers of a pingward network
type: application
version: 0.17.0
appVersion: 0.17.0
kubeVersion: ">=1.27.0-0"
