// Goosefs is a distributed cache file system in one binary: masters, workers, mounts and their commands.
package main

import (
	"os"

	"goosefs/roles"
	"goosefs/roles/daemon"
)

// version is that of GooseFS whose commands and protocol this program has. Clients and scripts read it from the cluster.
var version = "2.1.0-dev"

// release is this program's own version, as in CHANGELOG.md. Builds of releases set it: -ldflags "-X main.release=…".
var release = "0.8.0-dev"

// commit and date are set by make. Without them, what the Go toolchain notes of a git clone counts.
var commit, date string

func main() {
	// Pods are started by /proc/self/exe: without this, ps and top would call them all "exe".
	_ = os.WriteFile("/proc/self/comm", []byte("goosefs"), 0)
	build := daemon.Build{Version: version, Release: release, Commit: commit, Date: date}
	os.Exit(roles.Run(build, os.Args, os.Stdin, os.Stdout, os.Stderr))
}
