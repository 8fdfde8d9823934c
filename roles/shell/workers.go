package shell

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// decommissionPause is between two looks at how far workers are.
const decommissionPause = time.Second

// unlistedFor is how long a worker that leaves may be unknown, as to a master that has just started.
const unlistedFor = 30 * time.Second

func decommissionVerb() verb {
	return verb{
		name: "decommission", args: "[--stay] <host[:port]>...",
		summary: "have workers hand on what only they have, so that they can be stopped",
		about: "The workers take no new data, and have others copy the blocks of files that are in no under file system, also of those that are on their way there. The command returns " +
			"when they can be stopped for good. They empty their caches when they stop. Interrupting the command does not stop that; --stay does. " +
			"A worker or proxy that is lost is no longer listed afterwards.",
		examples: []string{"goosefs fsadmin decommission worker-3:9203"},
		min:      1, max: -1,
		flags: func() []cli.Flag { return []cli.Flag{toggle("stay", "have them stay after all")} },
		run:   runDecommission,
	}
}

func runDecommission(ctx context.Context, s *session) error {
	named := s.flags.Args().Slice()
	c, err := s.cluster()
	if err != nil {
		return err
	}
	stay := s.flags.Bool("stay")
	before, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	named = slices.Clone(named)
	for i, name := range named {
		named[i] = s.workerName(name, before)
	}
	live, _ := doctor.ByLife(before)
	var left []string // that are to be waited for
	for _, worker := range named {
		if err := c.Decommission(ctx, worker, stay); err != nil {
			return err
		}
		switch {
		case stay:
			s.sayf("Worker %s stays\n", worker)
		case slices.ContainsFunc(live, hasName(worker)):
			left = append(left, worker)
		default:
			s.sayf("%s was lost, and is no longer listed\n", worker)
		}
	}
	said := map[string]string{}
	began := time.Now()
	for listed := began; len(left) > 0; {
		workers, err := c.Workers(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(left, func(name string) bool { return !slices.ContainsFunc(workers, hasName(name)) })
		if i < 0 {
			listed = time.Now()
		} else if time.Since(listed) > unlistedFor {
			return faultf("decommission", left[i], syscall.ENOENT, "the masters no longer list %s, and it did not say that it can be stopped; see goosefs fsadmin report lost", left[i])
		}
		for _, w := range workers {
			i := slices.IndexFunc(left, func(name string) bool { return w.Live && hasName(name)(w) })
			switch {
			case i < 0:
			case w.Left:
				s.sayf("Worker %s can be stopped\n", left[i])
				left = slices.Delete(left, i, i+1)
			case time.Since(began) >= s.env.linesAfter || w.Stuck != "":
				if text := leavingText(w); text != said[left[i]] {
					said[left[i]] = text
					s.sayf("Worker %s %s\n", left[i], text)
				}
			}
		}
		if len(left) == 0 {
			return nil
		}
		if !retry.Sleep(ctx, decommissionPause) {
			return faultf("decommission", left[0], syscall.EINTR, "interrupted; the workers go on leaving")
		}
	}
	return nil
}

// hasName returns a test for the workers that host:port or a host stands for.
func hasName(name string) func(client.Worker) bool {
	return func(w client.Worker) bool { return name == doctor.AddressOf(w) || name == w.Host }
}

// leavingText says what a worker that leaves is waiting for.
func leavingText(w client.Worker) string {
	if w.Stuck == "" {
		return "finishes its writes, and hands on the blocks that no under file system has yet"
	}
	return fmt.Sprintf("has %d blocks that no other worker has: %s; it stays until a worker takes them, or they are stored (goosefs fs flush, goosefs fs persist)",
		w.OnlyHere, w.Stuck)
}

// workerName returns a HOST or HOST:PORT that a user has typed with the host as the masters list it, which is usually an address. A name that
// is no worker's stays as it is.
func (s *session) workerName(typed string, workers []client.Worker) string {
	host, port, err := net.SplitHostPort(typed)
	if err != nil {
		host, port = typed, ""
	}
	if s.env.resolve == nil || slices.ContainsFunc(workers, func(w client.Worker) bool { return w.Host == host }) {
		return typed
	}
	addresses := s.env.resolve(host)
	own := slices.ContainsFunc(addresses, func(a string) bool { return net.ParseIP(a).IsLoopback() }) // as Debian lists a host's own name
	for _, w := range workers {
		if !slices.Contains(addresses, w.Host) && !(own && s.env.isHere(w.Host)) {
			continue
		}
		if port == "" {
			return w.Host
		}
		return net.JoinHostPort(w.Host, port)
	}
	return typed
}

// resolve returns the addresses of a host, and none if it cannot be resolved.
func resolve(host string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host)
	return addresses
}

func clearCacheVerb() verb {
	return verb{
		name: "clearCache", summary: "have the kernel of this host drop the files that it keeps in memory",
		about:    "It needs root, and is for measurements. What workers cache on their disks stays: to drop that, use goosefs fs free.",
		examples: []string{"goosefs clearCache"},
		run: func(_ context.Context, s *session) error {
			unix.Sync() // only clean pages can go
			if err := os.WriteFile(s.env.pages, []byte("3\n"), 0o644); err != nil {
				return err
			}
			return s.printf("The kernel dropped its page cache.\n")
		},
	}
}

func getBlockInfoVerb() verb {
	return verb{
		name: "getBlockInfo", args: "<block id>",
		summary:  "print which file a block belongs to, and which workers hold it",
		about:    "goosefs fs stat prints the ids of a file's blocks.",
		examples: []string{"goosefs fsadmin getBlockInfo 33554432"},
		flags:    onlyJSON,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			id, err := strconv.ParseInt(s.arg(0), 10, 64)
			if err != nil || id <= 0 {
				return usagef("%q is not a block id: it is a number above 0", s.arg(0))
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			b, err := c.BlockInfo(ctx, id)
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return s.json(map[string]any{"id": b.ID, "length": b.Length, "offset": b.Offset, "file": b.File, "path": b.Path, "workers": b.Holders})
			}
			var at []string
			for _, h := range b.Holders {
				state := ""
				if h.Near {
					state = ", nearCopy=true"
				}
				if !h.Live {
					state += ", lost"
				}
				at = append(at, fmt.Sprintf("BlockLocation{workerId=%d, address=WorkerNetAddress{host=%s, rpcPort=%d}, bytes=%d%s}", h.WorkerID, h.Host, h.Port, h.Bytes, state))
			}
			s.printf("BlockInfo{id=%d, length=%d, locations=[%s]}\n", b.ID, b.Length, strings.Join(at, ", "))
			return s.printf("This block belongs to file {id=%d, path=%s}\n", b.File, s.name(b.Path))
		},
	}
}
