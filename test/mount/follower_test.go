package mount

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
)

// A program that follows a log gets each line once, also on a host that appends to it, and from the other host's very first line on.
func TestFollowerOnAHostThatAppends(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for name, alone := range map[string]int{"/shared from the start": 0, "/shared later": 3} {
		check(t, os.WriteFile(h.dirs[0]+name, nil, 0o644))
		there, here := openAs(t, h.dirs[0]+name, os.O_WRONLY|os.O_APPEND), openAs(t, h.dirs[1]+name, os.O_WRONLY|os.O_APPEND)
		tail := open(t, h.dirs[1]+name)
		var seen bytes.Buffer
		for step := range 30 {
			_, err := fmt.Fprintln(here, "here", step)
			if check(t, err); step >= alone {
				_, err = fmt.Fprintln(there, "on the other host", step)
				check(t, err, there.Sync())
			}
			_, err = io.Copy(&seen, tail)
			check(t, err)
		}
		check(t, here.Sync())
		_, err := io.Copy(&seen, tail)
		check(t, err)
		readOnce(t, h.dirs[0]+name, seen.Bytes())
	}
}

// A follower gets each line once, also if the leader is away when it reads a line of its own host.
func TestFollowerWaitsForALeader(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.WriteFile(h.dirs[0]+"/log", nil, 0o644))
	here, tail := openAs(t, h.dirs[0]+"/log", os.O_WRONLY|os.O_APPEND), open(t, h.dirs[0]+"/log")
	h.StopMaster(0)
	wait.Until(t, "the mount has lost its session", func() bool { return !h.mounts[0].Stats().Watched })
	_, err := here.WriteString("here\n")
	check(t, err)
	var reader errgroup.Group
	reads := h.mounts[0].Stats().Reads
	reader.Go(func() error {
		seen, err := io.ReadAll(tail)
		if published, failed := os.ReadFile(h.dirs[1] + "/log"); err != nil || failed != nil || string(seen) != "here\n" || !bytes.Equal(seen, published) {
			return errors.Join(err, failed, fmt.Errorf("the follower got %q, and the other host has %q", seen, published))
		}
		return nil
	})
	wait.Until(t, "the follower reads", func() bool { return h.mounts[0].Stats().Reads > reads })
	h.StartMaster(0)
	check(t, reader.Wait())
}

// If no leader comes, the follower gets the lines of its own host all the same.
func TestFollowerDoesWithoutALeader(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.WriteFile(h.dirs[0]+"/log", nil, 0o644))
	here, tail := openAs(t, h.dirs[0]+"/log", os.O_WRONLY|os.O_APPEND), open(t, h.dirs[0]+"/log")
	h.StopMaster(0)
	defer h.StartMaster(0)
	wait.Until(t, "the mount has lost its session", func() bool { return !h.mounts[0].Stats().Watched })
	_, err := here.WriteString("here\n")
	check(t, err)
	seen := make([]byte, 5)
	if _, err := io.ReadFull(tail, seen); err != nil || string(seen) != "here\n" {
		t.Errorf("the follower got %q; %v", seen, err)
	}
}

// Megabytes of records are on their way to a worker before they are published. A reader gets them only in their final place all the same.
func TestFollowerOfABusyLog(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	check(t, os.WriteFile(h.dirs[0]+"/log", nil, 0o644))
	here, there := openAs(t, h.dirs[0]+"/log", os.O_WRONLY|os.O_APPEND), openAs(t, h.dirs[1]+"/log", os.O_WRONLY|os.O_APPEND)
	for i := range uint64(16) {
		_, err := here.Write(randomBytes(i, 300_001))
		check(t, err)
	}
	seen, err := os.ReadFile(h.dirs[0] + "/log")
	_, failed := there.WriteString("there")
	check(t, err, failed, there.Close(), here.Close())
	stored(t, h, "/log", append(seen, "there"...))
}

// A log is published though its writer never pauses.
func TestBusyLogIsPublished(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	log := openAs(t, h.dirs[0]+"/log", os.O_WRONLY|os.O_APPEND|os.O_CREATE)
	_, err := log.Write(make([]byte, 5<<20))
	check(t, err)
	wait.Until(t, "the masters have records", func() bool {
		_, err := log.WriteString("more")
		check(t, err)
		return stat(t, h.admin, "/log").Length > 5<<20
	})
}
