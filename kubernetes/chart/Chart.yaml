apiVersion: v2
name: goosefs
description: Runs GooseFS clusters as Datasets and GooseFSRuntimes describe them
type: application
version: 0.8.0-dev
appVersion: 0.8.0-dev
kubeVersion: ">=1.18.0-0"
