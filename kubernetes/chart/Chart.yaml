apiVersion: v2
name: goosefs
description: Runs GooseFS clusters as Datasets and GooseFSRuntimes describe them
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.18.0-0"
