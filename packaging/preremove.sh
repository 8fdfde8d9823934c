#!/bin/sh
# Stops everything when the package goes, and nothing when another version takes its place.
set -e
if [ "$1" = remove ] || [ "$1" = 0 ]; then
	[ -d /run/systemd/system ] || exit 0
	systemctl disable --now --quiet goosefs-dataset.service goosefs-proxy.service goosefs-worker.service goosefs-master.service || true
	systemctl stop 'goosefs-fuse@*.service' || true
fi
