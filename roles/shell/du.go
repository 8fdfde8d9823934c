package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"goosefs/internal/client"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func duVerb() verb {
	return verb{
		name: "du", args: "[-h|-s|-g|-m] <path> ...",
		summary:  "print the size of files, and how much of it is cached",
		examples: []string{"goosefs fs du -h -s /data", "goosefs fs du -g '/data/*.gz'"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("h", "print human-readable sizes"),
				toggle("s", "print one total for each path"),
				toggle("m", "print the bytes that are cached in memory, too"),
				toggle("g", "print the bytes that each worker caches"),
				jsonFlag(),
			}
		},
		min: 1, max: -1,
		run: runDu,
	}
}

func runDu(ctx context.Context, s *session) error {
	o, err := s.fresh(false)
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	headed := false
	show := func(path string, u usage) error {
		if s.wantsJSON() {
			return s.json(map[string]any{"path": path, "bytes": u.bytes, "cached": u.cached, "inMemory": u.memory, "workers": u.workers})
		}
		if !headed {
			headed = true
			printDu(s, "File Size", "In GooseFS", "In Memory", "Worker Host Name", "Path")
		}
		return printUsage(s, path, u)
	}
	return s.each(ctx, 0, func(path string) error {
		if s.flags.Bool("s") {
			var all usage
			if err := visit(ctx, c, path, o, all.add); err != nil {
				return err
			}
			return show(path, all)
		}
		for info, err := range tree(ctx, c, path, o) {
			if err != nil {
				return err
			}
			if info.Dir {
				continue
			}
			var u usage
			u.add(info)
			if err := show(info.Path, u); err != nil {
				return err
			}
		}
		return nil
	})
}

// usage is the size of files and where they are cached, in bytes.
type usage struct {
	bytes, cached, memory int64
	workers               map[string]int64 // by host; blocks that are cached in part count whole
}

func (u *usage) add(i client.Info) {
	if i.Dir || i.Symlink != "" {
		return
	}
	u.bytes += i.Length
	u.cached += cachedBytes(i)
	u.memory += memoryBytes(i)
	for _, b := range i.Blocks {
		for _, l := range b.Locations {
			if !l.Cached() {
				continue
			}
			if u.workers == nil {
				u.workers = map[string]int64{}
			}
			u.workers[l.Host] += b.Length
		}
	}
}

// printUsage prints a line for path and, with -g, one for each worker.
func printUsage(s *session, path string, u usage) error {
	human := s.flags.Bool("h")
	cell := func(n int64) string { return fmt.Sprintf("%s (%d%%)", size(n, human), percent(n, u.bytes)) }
	err := printDu(s, size(u.bytes, human), cell(u.cached), cell(u.memory), "total", s.name(path))
	if !s.flags.Bool("g") {
		return err
	}
	names := slices.Sorted(maps.Keys(u.workers))
	slices.SortStableFunc(names, func(a, b string) int { return int(min(1, max(-1, u.workers[b]-u.workers[a]))) })
	for _, host := range names {
		err = printDu(s, "", cell(u.workers[host]), "", host, "")
	}
	return err
}

// printDu prints one line, with the columns that were asked for.
func printDu(s *session, bytes, cached, memory, worker, path string) error {
	s.printf("%-13s %-16s ", bytes, cached)
	if s.flags.Bool("m") {
		s.printf("%-16s ", memory)
	}
	if s.flags.Bool("g") {
		s.printf("%-25s ", worker)
	}
	return s.printf("%s\n", path)
}

const countFormat = "%-25s%-25s%-15s\n"

func countVerb() verb {
	return verb{
		name: "count", args: "[-h] <path> ...",
		summary:  "count the files, directories and bytes below a path",
		about:    "The path itself is counted if it is a file.",
		examples: []string{"goosefs fs count /", "goosefs fs count -h /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{toggle("h", "print human-readable sizes"), jsonFlag()}
		},
		min: 1, max: -1,
		run: func(ctx context.Context, s *session) error {
			o, err := s.fresh(false)
			if err != nil {
				return err
			}
			headed := false
			return s.each(ctx, 0, func(path string) error {
				t, err := countTree(ctx, s, path, o)
				if err != nil {
					return err
				}
				if s.wantsJSON() {
					return s.json(map[string]any{"path": path, "files": t.files, "directories": t.dirs, "bytes": t.bytes})
				}
				if !headed {
					s.printf(countFormat, "File Count", "Folder Count", "Folder Size")
					headed = true
				}
				return s.sayf(countFormat, strconv.FormatInt(t.files, 10), strconv.FormatInt(t.dirs, 10), size(t.bytes, s.flags.Bool("h")))
			})
		},
	}
}

// totals of what is below a path.
type totals struct {
	files, dirs, bytes, cached int64
}

func (t *totals) add(i client.Info) {
	if i.Dir {
		t.dirs++
		return
	}
	t.files++
	if i.Symlink != "" {
		return // its text is no bytes that could be cached
	}
	t.bytes += i.Length
	t.cached += cachedBytes(i)
}

// countTree adds up what is below path, and shows on a terminal how far it is.
func countTree(ctx context.Context, s *session, path string, o client.StatOptions) (totals, error) {
	var t totals
	c, err := s.cluster()
	if err != nil {
		return t, err
	}
	m := s.startMeter("Counting "+cmdline.Shown(path), 0, inNames)
	err = visit(ctx, c, path, o, func(i client.Info) {
		t.add(i)
		m.add(1)
	})
	m.stop(err == nil)
	return t, err
}

func getCapacityBytesVerb() verb {
	return verb{
		name: "getCapacityBytes", summary: "print the capacity of the live workers, in bytes",
		examples: []string{"goosefs fs getCapacityBytes"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			all, err := liveStorage(ctx, s)
			switch {
			case err != nil:
				return err
			case s.wantsJSON():
				return s.json(map[string]int64{"capacity": all.quota})
			}
			return s.printf("Capacity Bytes: %d\n", all.quota)
		},
	}
}

func getUsedBytesVerb() verb {
	return verb{
		name: "getUsedBytes", summary: "print the space that the live workers use, in bytes",
		examples: []string{"goosefs fs getUsedBytes"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			all, err := liveStorage(ctx, s)
			switch {
			case err != nil:
				return err
			case s.wantsJSON():
				return s.json(map[string]int64{"used": all.used})
			}
			return s.printf("Used Bytes: %d\n", all.used)
		},
	}
}

func liveStorage(ctx context.Context, s *session) (storage, error) {
	c, err := s.cluster()
	if err != nil {
		return storage{}, err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return storage{}, err
	}
	live, _ := doctor.ByLife(workers)
	return storageOf(live), nil
}

// storage is what workers have together, in bytes.
type storage struct {
	quota, used int64
	tiers       []client.Tier // one of each alias, the fastest first
}

func storageOf(workers []client.Worker) storage {
	var all storage
	for _, w := range workers {
		for _, t := range w.Tiers {
			all.quota += t.Quota
			all.used += t.Used
			i := slices.IndexFunc(all.tiers, func(x client.Tier) bool { return x.Alias == t.Alias })
			if i < 0 {
				i = len(all.tiers)
				all.tiers = append(all.tiers, client.Tier{Alias: t.Alias})
			}
			all.tiers[i].Quota += t.Quota
			all.tiers[i].Used += t.Used
		}
	}
	slices.SortFunc(all.tiers, func(a, b client.Tier) int {
		return cmp.Or(cmp.Compare(speed(a.Alias), speed(b.Alias)), cmp.Compare(a.Alias, b.Alias))
	})
	return all
}

// speed ranks media; unknown ones come last.
func speed(alias string) int {
	known := []string{"MEM", "SSD", "HDD"}
	if i := slices.Index(known, alias); i >= 0 {
		return i
	}
	return len(known)
}
