package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
)

func explainVerb() verb {
	return verb{
		name: "explain", args: "<path> ...",
		summary:  "tell where the bytes of a file are, how this host reads them, and what makes that slow",
		about:    "Of a directory it tells the same of all files below it together. Nothing is read or loaded.",
		examples: []string{"goosefs fs explain /data/a.gz", "goosefs fs explain --json /data"},
		flags:    onlyJSON,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			o, err := s.fresh(false)
			if err != nil {
				return err
			}
			host, err := s.here()
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			workers, err := c.Workers(ctx)
			if err != nil {
				return err
			}
			live, _ := byLife(workers)
			properties, err := s.conf()
			if err != nil {
				return err
			}
			near := hostsOn(properties.Node(), live)
			v := view{here: func(other string) bool { return other == host || near[other] || s.env.isHere(other) }, workers: len(live)}
			v.worker = slices.ContainsFunc(live, func(w client.Worker) bool { return v.here(w.Host) })
			return s.each(ctx, 0, func(path string) error {
				info, err := c.Stat(ctx, path, o)
				if err != nil {
					return err
				}
				var x Explanation
				if info.Dir {
					x, err = s.explainTree(ctx, c, v, info, o)
				} else {
					v.direct, v.directly = nil, false
					if v.worker && info.Percent >= 100 && info.Length > 0 {
						v.direct = c.Directly(ctx, info)
						v.directly = v.direct == nil
					}
					x = explain(v, info)
				}
				if err != nil {
					return err
				}
				if s.wantsJSON() {
					return s.json(x)
				}
				return s.printExplanation(x)
			})
		},
	}
}

// hostsOn are the names of the workers that say they are on a host.
func hostsOn(node string, workers []client.Worker) map[string]bool {
	names := make(map[string]bool)
	for _, w := range workers {
		if node != "" && w.Node == node {
			names[w.Host] = true
		}
	}
	return names
}

// here is this host as workers and masters name it.
func (s *session) here() (string, error) {
	c, err := s.conf()
	if err != nil {
		return "", err
	}
	if host := c.String("goosefs.user.hostname"); host != "" {
		return host, nil
	}
	return s.env.hostname()
}

// view is from where a file is looked at.
type view struct {
	here    func(host string) bool
	worker  bool // one lives there
	workers int  // that live anywhere

	directly bool  // the worker here lends the file
	direct   error // why not, if it holds all of it
}

// The ways in which a block is read.
const (
	wayDirect  = "directly from the disk of the worker on this host"
	wayHere    = "by the worker on this host"
	wayOther   = "from the cache of another host"
	waySource  = "from the source"
	wayNowhere = "not at all"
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
	Blocks  []blockPlace     `json:"blocks,omitempty"`
	Why     []why            `json:"why"`
}

// blockPlace is where blocks in a row are, and how they are read.
type blockPlace struct {
	First   int64    `json:"first"`
	Last    int64    `json:"last"`
	Bytes   int64    `json:"bytes"`
	Workers []string `json:"workers"`
	Read    string   `json:"read"`
}

// why is something that makes reads slow, and what to do about it.
type why struct {
	Reason string `json:"reason"`
	Remedy string `json:"remedy"`
}

// explain decides what to say of a file.
func explain(v view, i client.Info) Explanation {
	x := Explanation{Path: i.Path, ID: i.ID, Version: versionOf(i), Source: secrets.MaskURI(i.UFSPath), Length: i.Length, Ways: map[string]int64{}}
	if i.Symlink != "" {
		x.Why = append(x.Why, why{"This is a link to " + i.Symlink + ".", "goosefs fs explain " + i.Symlink})
		return x
	}
	for n, b := range i.Blocks {
		at, way := v.place(i, b)
		x.Ways[way] += b.Length
		if last := len(x.Blocks) - 1; last >= 0 && x.Blocks[last].Read == way && slices.Equal(x.Blocks[last].Workers, at) {
			x.Blocks[last].Last, x.Blocks[last].Bytes = int64(n), x.Blocks[last].Bytes+b.Length
			continue
		}
		x.Blocks = append(x.Blocks, blockPlace{int64(n), int64(n), b.Length, at, way})
	}
	x.Why = v.reasons(i, x)
	return x
}

// place is which workers hold a block, and how it is read.
func (v view) place(i client.Info, b client.Block) (at []string, way string) {
	way = waySource
	if i.Persistence != "PERSISTED" {
		way = wayNowhere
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
		case v.directly:
			way = wayDirect
		case v.here(l.Host):
			way = wayHere
		case way != wayHere:
			way = wayOther
		}
	}
	return at, way
}

// versionOf is the source's word for a version of a file.
func versionOf(i client.Info) string {
	_, version, _ := strings.Cut(i.Fingerprint, "CONTENT_HASH|")
	return strings.TrimSpace(version)
}

func (v view) reasons(i client.Info, x Explanation) (list []why) {
	add := func(reason, remedy string) { list = append(list, why{reason, remedy}) }
	if i.Length > 0 && v.workers == 0 {
		add("No worker is running, so nothing can be read.", "Start one: goosefs worker.")
	}
	if x.Ways[wayNowhere] > 0 && i.Persistence == "TO_BE_PERSISTED" && i.Length <= client.MaxContent {
		add("No worker has it. If a mount wrote it, the masters may: they keep small files until these are persisted.", "If reads fail, start the workers that are lost: goosefs fsadmin doctor names them.")
	} else if x.Ways[wayNowhere] > 0 {
		add("Some of it was only cached, and no worker has it any more.", "Start the workers that are lost: goosefs fsadmin doctor names them.")
	}
	if n := x.Ways[waySource]; n > 0 {
		add(fmt.Sprintf("%s are not cached: the first read is as fast as the source.", humanSize(n)), "Load them before they are needed: goosefs fs load "+i.Path)
	}
	if n := x.Ways[wayOther]; n > 0 && v.worker {
		add(fmt.Sprintf("%s are cached on other hosts, and come over the network.", humanSize(n)), "Read them once: then the worker on this host has a near copy, if there is room for it.")
	} else if n > 0 {
		add(fmt.Sprintf("%s come over the network, for no worker runs on this host.", humanSize(n)), "Run a worker here, or read on a host that has them: goosefs fs location "+i.Path)
	}
	if !i.ReadPolicy.Keeps() && i.ReadPolicy != 0 {
		add("Workers keep nothing of what is read here: the read type is NO_CACHE.", "To change it: goosefs ns setPolicy --rPolicy 2 NAMESPACE, or goosefs fsadmin pathConf.")
	}
	if i.ReadPolicy.Consistent() {
		add("Each open asks the source whether the file has changed: the read type is "+i.ReadPolicy.String()+".", "If it changes seldom: goosefs ns setPolicy --rPolicy 2 NAMESPACE.")
	}
	if x.Ways[wayNowhere] == 0 && i.Persistence == "NOT_PERSISTED" || i.Persistence == "TO_BE_PERSISTED" {
		add("The cache holds the only copy.", "To write it to the under file system: goosefs fs persist "+i.Path)
	}
	if v.direct != nil {
		text := v.direct
		var at *fs.PathError
		if errors.As(text, &at) {
			text = at.Err // the path is known
		}
		add("It is not read directly from a worker's disk: "+text.Error()+".", "Direct reads need a worker on this host that has the whole file, a mount that runs as root, and Linux 6.9.")
	}
	return list
}

// explainTree tells of all files below a directory together.
func (s *session) explainTree(ctx context.Context, c cluster, v view, dir client.Info, o client.StatOptions) (Explanation, error) {
	x := Explanation{Path: dir.Path, Source: secrets.MaskURI(dir.UFSPath), Ways: map[string]int64{}}
	v.directly, v.direct = false, nil // each file would have to be asked for
	err := visit(ctx, c, dir.Path, o, func(i client.Info) {
		if i.Dir || i.Symlink != "" {
			return
		}
		one := explain(v, i)
		x.Files, x.Length = x.Files+1, x.Length+i.Length
		for way, n := range one.Ways {
			x.Ways[way] += n
		}
	})
	x.Why = v.reasons(client.Info{Path: dir.Path, Length: x.Length, ReadPolicy: dir.ReadPolicy}, x)
	return x, err
}

func (s *session) printExplanation(x Explanation) error {
	if x.ID == 0 {
		s.printf("%s: %s in %d files\n", s.name(x.Path), humanSize(x.Length), x.Files)
	} else {
		s.printf("%s: %s, version %s\n", s.name(x.Path), humanSize(x.Length), s.name(cmp.Or(x.Version, fmt.Sprint(x.ID))))
	}
	if x.Source != "" {
		s.printf("Source: %s\n", s.name(x.Source))
	}
	for _, way := range []string{wayDirect, wayHere, wayOther, waySource} {
		if n := x.Ways[way]; n > 0 {
			s.printf("%s read %s\n", humanSize(n), way)
		}
	}
	if n := x.Ways[wayNowhere]; n > 0 {
		s.printf("%s cannot be read\n", humanSize(n))
	}
	if len(x.Blocks) > 0 {
		table := [][]string{{"Blocks", "Bytes", "Cached by", "Read on this host"}}
		for _, b := range x.Blocks {
			blocks := fmt.Sprint(b.First)
			if b.Last > b.First {
				blocks += "-" + fmt.Sprint(b.Last)
			}
			table = append(table, []string{blocks, humanSize(b.Bytes), cmp.Or(strings.Join(b.Workers, ", "), "nobody"), b.Read})
		}
		s.printColumns(table, make([]int, 4))
	}
	if len(x.Why) == 0 {
		return s.printf("Nothing makes reads slow.\n")
	}
	for _, w := range x.Why {
		s.printf("%s\n    %s\n", oneLine(w.Reason), oneLine(w.Remedy))
	}
	return nil
}
