package mount

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"goosefs/test/need"
	"goosefs/test/rolestest"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// playSteps has the hosts A and B make calls on a file, as in "A open, A 4=text, A close". C is a third descriptor, on the host of B.
func playSteps(t *testing.T, h hosts, name, steps string) {
	t.Helper()
	files := map[string]*os.File{}
	for step := range strings.SplitSeq(steps, ", ") {
		who, call, _ := strings.Cut(step, " ")
		path, f := h.dirs[min(who[0]-'A', 1)]+name, files[who]
		var err error
		switch at, text, writes := strings.Cut(call, "="); {
		case writes && at == "end":
			end, _ := f.Seek(0, io.SeekEnd)
			_, err = f.WriteAt([]byte(text), end)
		case writes:
			off, _ := strconv.ParseInt(at, 10, 64)
			_, err = f.WriteAt([]byte(text), off)
		case call == "open":
			files[who] = openAs(t, path, anew)
		case call == "create":
			files[who] = openAs(t, path, os.O_WRONLY|os.O_CREATE|os.O_EXCL)
		case call == "dup":
			copied, _ := unix.Dup(int(f.Fd()))
			err = unix.Close(copied)
		case call == "join":
			files[who] = openAs(t, path, os.O_RDWR)
		case call == "sync":
			err = f.Sync()
		case call == "stat":
			_, err = f.Stat()
		case call == "read":
			_, err = f.ReadAt(make([]byte, 1), 0)
		case call == "lock":
			err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
		case call == "unlock":
			err = unix.Flock(int(f.Fd()), unix.LOCK_UN)
		case call == "spawn": // the child closes its copies of all descriptors
			err = exec.Command("true").Run()
		default:
			err = f.Close()
		}
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
	}
}

// Two hosts have emptied a file, or made it. As ranks they get the result of a local disk. As rivals they do not mix.
func TestRanksAndRivals(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for i, c := range []struct{ what, steps, want string }{
		{"a shorter rival", "A 0=aa, B 0=bbb, B sync, B 3=bbb, B close, A close", "aa"},
		{"a rival that writes later", "B 0=early one, B close, A 0=late, A close", "late"},
		{"a longer rival", "B 0=bb, B close, A 0=aaaa, A close", "aaaa"},
		{"a rival that syncs", "B 0=bbbbbb, B close, A 0=a, A sync, A 1=a, A sync, A close", "aa"},
		{"a rival that starts a program", "B 0=bbbbbb, B close, A 0=a, A spawn, A 1=a, A close", "aa"},
		{"rivals that begin alike", "B 0={bbbb}, B close, A 0={, A sync, A 1=a}, A close", "{a}"},
		{"a rival that looks at its file", "B 0=bbbbbb, B close, A stat, A 0=a, A stat, A 1=a, A close", "aa"},
		{"a rival that is overwritten before its close", "A 0=aa, A sync, B 0=bbbbbb, B close, A close", "bbbbbb"},

		{"a header that was published alone", "A 0=H0000, B 0=H, B sync, B 5=1111, B close, A close", "H00001111"},
		{"a longer header that was published alone", "B 0=HHH, B sync, A 0=H, A close, B 3=1111, B close", "HHH1111"},
		{"a rank that syncs its header", "B 0=H1111, B close, A 0=h, A sync, A 5=0000, A close", "h11110000"},
		{"a rank that has only the header", "B 0=H1111, B close, A 0=H, A close", "H1111"},
		{"a rank that starts a program", "B 0=H1111, B close, A 0=h, A spawn, A 5=0000, A close", "h11110000"},
		{"a rank that closes a copy", "B 0=H1111, B close, A 0=h, A dup, A 5=0000, A close", "h11110000"},
		{"a rank that leaves zeros for another", "B 0=\x00\x001111, B close, A 0=00, A close", "001111"},
		{"records under a lock", "A 0=h, B 0=H, B lock, B end=1, B unlock, A lock, A end=0, A unlock, B close, A close", "h10"},
		{"a header that is changed under a lock", "B 0=H1111, B close, A lock, A 0=h, A close", "h1111"},
		{"a header that is read and changed", "B 0=H1111, B close, A read, A 0=h, A close", "h1111"},
		{"a header that is changed after another open", "B 0=H1111, B close, A 0=H, A close, A join, A 0=h, A close", "h1111"},
		{"a third writer", "B 0=H, B close, C join, C 1=2222, C close, A 0=h, A close", "h2222"},
		{"a third writer before the close", "B 0=bbbb, B close, A 0=a, A sync, C join, C 4=2, C close, A close", "abbb2"},
	} {
		for _, old := range []string{"", "what the file had before"} {
			t.Run(fmt.Sprintf("%s/over %d bytes", c.what, len(old)), func(t *testing.T) {
				name := fmt.Sprint("/", i, "-", len(old))
				if old != "" {
					check(t, os.WriteFile(h.dirs[i%2]+name, []byte(old), 0o644))
				}
				playSteps(t, h, name, "A open, B open, "+c.steps)
				stored(t, h, name, []byte(c.want))
				for _, dir := range h.dirs {
					readOnce(t, dir+name, []byte(c.want))
				}
			})
		}
	}
}

// The last descriptor of a rival is closed by exec. The mount must not wait for that process, which waits for the mount.
func TestRivalIsClosedByExec(t *testing.T) {
	need.Installed(t, "perl")
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	const script = `open(my $f, ">", $ARGV[0]) or die $!; syswrite($f, "aa"); syswrite(STDOUT, "\n"); <STDIN>; exec("true")`
	rival := exec.CommandContext(t.Context(), "perl", "-e", script, h.dirs[0]+"/f")
	goOn, _ := rival.StdinPipe()
	opened, _ := rival.StdoutPipe()
	longer := openAs(t, h.dirs[1]+"/f", anew)
	check(t, rival.Start())
	_, err := opened.Read(make([]byte, 1))
	check(t, err)
	_, err = longer.WriteString("bbbb")
	check(t, errors.Join(err, longer.Close(), goOn.Close(), rival.Wait()))
	readOnce(t, h.dirs[1]+"/f", []byte("aa"))
}

// cp makes a new file with O_EXCL, and opens one that is there with O_TRUNC.
func TestCreatorIsARival(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	playSteps(t, h, "/shorter", "A create, B open, B 0=bbbb, B close, A 0=aa, A close")
	playSteps(t, h, "/longer", "A create, B open, A 0=aaaa, A close, B 0=bb, B close")
	stored(t, h, "/shorter", []byte("aa"))
	stored(t, h, "/longer", []byte("bb"))
}

// A patch of very many ranges fills their gaps from the latest version. It does not empty the file a second time.
func TestManyRangesAfterTwoTruncations(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	want := randomBytes(1, 6000)
	write(t, h.Cluster, "old", []byte("old"))
	for _, name := range []string{"/old", "/new"} {
		files := [2]*os.File{openAs(t, h.dirs[0]+name, anew), openAs(t, h.dirs[1]+name, anew)}
		for at := range want {
			_, err := files[at%2].WriteAt(want[at:at+1], int64(at))
			check(t, err)
		}
		check(t, files[0].Close(), files[1].Close())
		stored(t, h, name, want)
	}
}

// rewriteAtOnce has both hosts write all of a file, over and over. It ends as the whole work of one of them.
func rewriteAtOnce(s *scene, random *rand.Rand) error {
	for round := range 3 {
		versions := [2][]byte{randomBytes(random.Uint64(), 8+sizeOf(random)), randomBytes(random.Uint64(), 8+sizeOf(random))}
		var hosts errgroup.Group
		for host, content := range versions {
			syncs := random.IntN(3) == 0
			hosts.Go(func() error { return rewrite(s.on(host, "rewritten"), content, syncs) })
		}
		failed := hosts.Wait()
		got, err := os.ReadFile(s.on(round, "rewritten"))
		s.expect("rewritten", got)
		if err := errors.Join(failed, err); err != nil {
			return err
		}
		if !slices.ContainsFunc(versions[:], func(v []byte) bool { return bytes.Equal(v, got) }) {
			return fmt.Errorf("round %d mixes two versions: %s; %s", round, difference(got, versions[0]), difference(got, versions[1]))
		}
	}
	return nil
}

func rewrite(path string, content []byte, syncs bool) error {
	f, err := os.OpenFile(path, anew, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.Write(content); err == nil && syncs {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// This is no program of TestSharedMounts, because the end of any lock of this process would count as cooperation.
func TestBusyRivals(t *testing.T) {
	need.Long(t, "uses much processor time")
	playSeeds(t, rewriteAtOnce)
}
