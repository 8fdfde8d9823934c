#!/bin/sh
# dpkg calls it with "configure" and the version that was there before, rpm with the number of versions that are there.
set -e
if ! getent passwd goosefs >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/goosefs --no-create-home --shell /usr/sbin/nologin goosefs
fi
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# After an upgrade masters and workers run the new program. Mounts go on with the old one: programs have files open there.
if [ "$1" = configure ] && [ -n "$2" ] || [ "$1" -ge 2 ] 2>/dev/null; then
	systemctl try-restart --no-block goosefs-master.service goosefs-worker.service goosefs-proxy.service
fi
