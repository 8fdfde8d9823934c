#!/bin/sh
# Stops everything and gives the mount points back when the package goes, and nothing when another version takes its place.
set -e
if [ "$1" = remove ] || [ "$1" = 0 ]; then
	if [ -d /run/systemd/system ]; then
		systemctl disable --now --quiet goosefs-dataset.service goosefs-proxy.service goosefs-worker.service goosefs-master.service || true
		systemctl stop 'goosefs-fuse@*.service' || true
	fi
	/usr/bin/goosefs systemd guard --release-all || true
fi
