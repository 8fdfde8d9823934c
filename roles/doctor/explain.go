package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
)

// A View is the host from which a file is looked at.
type View struct {
	Here    func(host string) bool // whether a worker's host is this one
	Worker  bool                   // a live worker runs on this host
	Workers int                    // the number of live workers in the cluster

	Directly bool  // the worker on this host lends the file
	Direct   error // why it does not, if it holds all of the file
}

// The ways in which a block is read.
const (
	WayDirect  = "directly from the disk of the worker on this host"
	WayHere    = "by the worker on this host"
	WayOther   = "from the cache of another host"
	WaySource  = "from the source"
	WayNowhere = "not at all"
)

// Explanation is what there is to say of a file, or of all files below a directory.
type Explanation struct {
	Path    string           `json:"path"`
	Files   int64            `json:"files,omitempty"` // of a directory
	ID      int64            `json:"id,omitempty"`    // of this version
	Version string           `json:"version,omitempty"`
	Source  string           `json:"source,omitempty"`
	Length  int64            `json:"length"`
	Ways    map[string]int64 `json:"ways"` // bytes by how they are read
	Blocks  []BlockPlace     `json:"blocks,omitempty"`
	Why     []Why            `json:"why"`
}

// BlockPlace is where blocks in a row are, and how they are read.
type BlockPlace struct {
	First   int64    `json:"first"`
	Last    int64    `json:"last"`
	Bytes   int64    `json:"bytes"`
	Workers []string `json:"workers"`
	Read    string   `json:"read"`
}

// Why is something that makes reads slow, and what to do about it.
type Why struct {
	Reason string `json:"reason"`
	Remedy string `json:"remedy"`
}

// Explain decides what to say of a file.
func (v View) Explain(i client.Info) Explanation {
	x := Explanation{Path: i.Path, ID: i.ID, Version: versionOf(i), Source: secrets.MaskURI(i.UFSPath), Length: i.Length, Ways: map[string]int64{}}
	if i.Symlink != "" {
		x.Why = append(x.Why, Why{"This is a link to " + i.Symlink + ".", "goosefs fs explain " + i.Symlink})
		return x
	}
	for n, b := range i.Blocks {
		at, way := v.place(i, b)
		x.Ways[way] += b.Length
		if last := len(x.Blocks) - 1; last >= 0 && x.Blocks[last].Read == way && slices.Equal(x.Blocks[last].Workers, at) {
			x.Blocks[last].Last, x.Blocks[last].Bytes = int64(n), x.Blocks[last].Bytes+b.Length
			continue
		}
		x.Blocks = append(x.Blocks, BlockPlace{int64(n), int64(n), b.Length, at, way})
	}
	x.Why = v.Reasons(i, x)
	return x
}

// place is which workers hold a block, and how it is read.
func (v View) place(i client.Info, b client.Block) (at []string, way string) {
	way = WaySource
	if i.Persistence != "PERSISTED" {
		way = WayNowhere
	}
	for _, l := range b.Locations {
		if !l.Cached() {
			continue
		}
		if l.Near {
			at = append(at, l.Host+" ("+l.Tier+", near copy)")
		} else {
			at = append(at, l.Host+" ("+l.Tier+")")
		}
		switch {
		case v.Directly:
			way = WayDirect
		case v.Here(l.Host):
			way = WayHere
		case way != WayHere:
			way = WayOther
		}
	}
	return at, way
}

// versionOf is the source's word for a version of a file.
func versionOf(i client.Info) string {
	_, version, _ := strings.Cut(i.Fingerprint, "CONTENT_HASH|")
	return strings.TrimSpace(version)
}

// Reasons returns what makes the reads of a file slow, given the ways in which x says that its bytes are read.
func (v View) Reasons(i client.Info, x Explanation) (list []Why) {
	add := func(reason, remedy string) { list = append(list, Why{reason, remedy}) }
	if i.Length > 0 && v.Workers == 0 {
		add("No worker is running, so nothing can be read.", "Start one: goosefs worker.")
	}
	if x.Ways[WayNowhere] > 0 && i.Persistence == "TO_BE_PERSISTED" && i.Length <= client.MaxContent {
		add("No worker has it. If a mount wrote it, the masters may: they keep small files until these are persisted.", "If reads fail, start the workers that are lost: goosefs fsadmin doctor names them.")
	} else if x.Ways[WayNowhere] > 0 {
		add("Some of it was only cached, and no worker has it any more.", "Start the workers that are lost: goosefs fsadmin doctor names them.")
	}
	if n := x.Ways[WaySource]; n > 0 {
		add(fmt.Sprintf("%s are not cached: the first read is as fast as the source.", cmdline.HumanSize(n)), "Load them before they are needed: goosefs fs load "+i.Path)
	}
	if n := x.Ways[WayOther]; n > 0 && v.Worker {
		add(fmt.Sprintf("%s are cached on other hosts, and come over the network.", cmdline.HumanSize(n)), "Read them once: then the worker on this host has a near copy, if there is room for it.")
	} else if n > 0 {
		add(fmt.Sprintf("%s come over the network, for no worker runs on this host.", cmdline.HumanSize(n)), "Run a worker here, or read on a host that has them: goosefs fs location "+i.Path)
	}
	if !i.ReadPolicy.Keeps() && i.ReadPolicy != 0 {
		add("Workers keep nothing of what is read here: the read type is NO_CACHE.", "To change it: goosefs ns setPolicy --rPolicy 2 NAMESPACE, or goosefs fsadmin pathConf.")
	}
	if i.ReadPolicy.Consistent() {
		add("Each open asks the source whether the file has changed: the read type is "+i.ReadPolicy.String()+".", "If it changes seldom: goosefs ns setPolicy --rPolicy 2 NAMESPACE.")
	}
	if x.Ways[WayNowhere] == 0 && i.Persistence == "NOT_PERSISTED" || i.Persistence == "TO_BE_PERSISTED" {
		add("The cache holds the only copy.", "To write it to the under file system: goosefs fs persist "+i.Path)
	}
	if v.Direct != nil {
		text := v.Direct
		var at *fs.PathError
		if errors.As(text, &at) {
			text = at.Err // the path is known
		}
		add("It is not read directly from a worker's disk: "+text.Error()+".", "Direct reads need a worker on this host that has the whole file, a mount that runs as root, and Linux 6.9.")
	}
	return list
}
