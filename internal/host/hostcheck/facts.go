// Package hostcheck finds what is wrong with a host, as people meet it who start a cluster. [Gather] looks and changes
// nothing; [Facts.Findings] and [Clocks] decide and look at nothing.
package hostcheck

import "time"

// Facts are what a process finds on its host. Processes send them to each other as JSON.
type Facts struct {
	Host      string   `json:"host"`      // the name under which others reach the process
	Names     []Name   `json:"names"`     // what names mean here: the process's own first, then the masters'
	TimeMs    int64    `json:"timeMs"`    // since 1970
	Kernel    string   `json:"kernel"`    // its release, such as 6.1.0-13-amd64
	Fuse      string   `json:"fuse"`      // why nothing can be mounted; empty: it can
	OpenFiles int64    `json:"openFiles"` // that a process may have
	Folders   []Folder `json:"folders"`

	Tiers []Finding `json:"tiers,omitempty"` // likely mistakes in a worker's configuration

	// Abilities has those of the kernel that the process could try, by their names.
	Abilities map[string]bool `json:"abilities"`

	TLS *Certificates `json:"tls,omitempty"` // nil: it is off
}

// Name is a host's name and what it leads to.
type Name struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	Error     string   `json:"error,omitempty"`
}

// Folder is where a process stores something. It need not exist yet.
type Folder struct {
	Property string `json:"property"` // that names it
	Path     string `json:"path"`
	Quota    int64  `json:"quota,omitempty"` // bytes; 0: none
	Disk     uint64 `json:"disk"`            // the same number means the same disk
	Size     int64  `json:"size"`            // bytes of the disk; 0: no limit
	Free     int64  `json:"free"`
	Error    string `json:"error,omitempty"` // why nothing can be stored there
}

// Finding is something that is wrong, and what to do about it.
type Finding struct {
	Host    string `json:"host"`
	Check   string `json:"check"` // one of the Check constants
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
	Hint    bool   `json:"hint,omitempty"` // all works as it is, if slower
}

// What is checked.
const (
	CheckNames  = "names"
	CheckClock  = "clock"
	CheckDisk   = "disk"
	CheckFuse   = "fuse"
	CheckKernel = "kernel"
	CheckFiles  = "files"
	CheckTLS    = "tls"
)

// Answer is what a host said, and when it was asked, by the clock of the host that asked.
type Answer struct {
	Facts
	Sent, Received time.Time
}
