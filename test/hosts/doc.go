// Package hosts installs the packages on hosts of their own and runs a cluster there, as docs/start/cluster.md says. Each host is a
// systemd in new namespaces, over this machine's files and a layer that is thrown away. make systemd runs it.
package hosts
