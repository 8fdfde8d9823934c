# The packages for Debian and Red Hat. packaging/build-packages stages the files and sets the variables.
name: goosefs
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The goosefs authors <goosefs@localhost>
description: |
  Distributed cache file system
  Workers cache a dataset in memory and on local disks, masters replicate its
  namespace, and a FUSE mount shows it to programs. The dataset stays where it
  is: in a bucket, in HDFS, on a web server or in a folder.
license: Apache-2.0
overrides:
  deb:
    depends: [passwd]
    recommends: [fuse3]
  rpm:
    depends: [shadow-utils]
    recommends: [fuse3]
contents:
  - {src: "dist/stage/${ARCH}/goosefs", dst: /usr/bin/goosefs, expand: true, file_info: {mode: 0755}}
  - {src: ../bin/goosefs, dst: /usr/sbin/mount.goosefs, type: symlink}
  - {src: ../bin/goosefs, dst: /usr/sbin/umount.fuse.goosefs-fuse, type: symlink}
  - {src: dist/stage/units/, dst: /usr/lib/systemd/system/, type: tree}
  - {src: packaging/goosefs-site.properties, dst: /etc/goosefs/goosefs-site.properties, type: config|noreplace, file_info: {mode: 0644}}
  - {src: dist/stage/man/, dst: /usr/share/man/man1/, type: tree}
  - {src: dist/stage/completion/goosefs.bash, dst: /usr/share/bash-completion/completions/goosefs, file_info: {mode: 0644}}
  - {src: dist/stage/completion/_goosefs, dst: /usr/share/zsh/vendor-completions/_goosefs, packager: deb, file_info: {mode: 0644}}
  - {src: dist/stage/completion/_goosefs, dst: /usr/share/zsh/site-functions/_goosefs, packager: rpm, file_info: {mode: 0644}}
  - {src: dist/stage/completion/goosefs.fish, dst: /usr/share/fish/vendor_completions.d/goosefs.fish, file_info: {mode: 0644}}
  - {src: dist/stage/goosefs-hadoop.jar, dst: /usr/share/java/goosefs-hadoop.jar, file_info: {mode: 0644}}
  - {src: packaging/prometheus/alerts.yml, dst: /usr/share/goosefs/alerts.yml, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/goosefs/copyright, file_info: {mode: 0644}}
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh
