package mount

import (
	"errors"
	"fmt"
	"net/rpc"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"testing"

	"goosefs/test/isolate"
	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// mapperEnv makes the test binary a [mapper], with its socket as standard input.
const mapperEnv = "GOOSEFS_TEST_MAPPER"

func TestMain(m *testing.M) {
	if os.Getenv(mapperEnv) == "" {
		rolestest.UseSmallJournals()
		os.Exit(isolate.Run(m))
	}
	if err := serveMappings(unix.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, "mapper:", err)
		os.Exit(1)
	}
}

// mapper is the socket of a process that maps files for a test. The process of a mount must not map its files, not even to use them in
// system calls: a page fault can hold the memory lock of the process, and the mount may need new memory to answer it.
type mapper int

// startMapper must come before the test opens files. The new process closes its copies of them, and a close publishes a file.
func startMapper(t *testing.T) mapper {
	t.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	check(t, err)
	theirs := os.NewFile(uintptr(pair[1]), "mapper")
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stdin, cmd.Stderr = append(os.Environ(), mapperEnv+"=1", "GORACE=atexit_sleep_ms=0"), theirs, os.Stderr
	check(t, cmd.Start(), theirs.Close())
	t.Cleanup(func() { check(t, unix.Close(pair[0]), cmd.Wait()) })
	return mapper(pair[0])
}

// mapping is a shared mapping in the process of a [mapper].
type mapping struct {
	calls  *rpc.Client
	length int
}

// mmap maps the first bytes of a file, by the same open file as f. The mapping can be written if f can.
func (m mapper) mmap(f *os.File, length int) (mapping, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return mapping{}, err
	}
	made := mapping{rpc.NewClient(os.NewFile(uintptr(pair[0]), "mapping")), length}
	err = errors.Join(unix.Sendmsg(int(m), []byte{0}, unix.UnixRights(int(f.Fd()), pair[1]), nil, 0), unix.Close(pair[1]))
	if err == nil {
		err = made.calls.Call("Memory.Map", length, nil)
	}
	if err != nil {
		made.calls.Close()
	}
	return made, err
}

func (m mapping) read(at, n int) (got []byte, err error) {
	err = m.calls.Call("Memory.Read", Range{At: at, Length: n}, &got)
	return got, err
}

func (m mapping) write(at int, p []byte) error {
	return m.scatter(at, len(p), 0, p)
}

// scatter writes cells of a length, which begin so many bytes apart.
func (m mapping) scatter(at, length, stride int, cells []byte) error {
	return m.calls.Call("Memory.Write", Range{At: at, Length: length, Stride: stride, Bytes: cells}, nil)
}

func (m mapping) sync() error { return m.calls.Call("Memory.Sync", 0, nil) }

// writeAndSync changes bytes, and calls msync.
func (m mapping) writeAndSync(at int, p []byte) error {
	return errors.Join(m.write(at, p), m.sync())
}

// close also closes the mapper's descriptor of the file.
func (m mapping) close() error {
	return errors.Join(m.calls.Call("Memory.Close", 0, nil), m.calls.Close())
}

// serveMappings gets pairs of descriptors until the socket ends: a file, and a connection for calls to its [Memory].
func serveMappings(socket int) error {
	for {
		control := make([]byte, unix.CmsgSpace(2*4))
		n, _, _, _, err := unix.Recvmsg(socket, []byte{0}, control, 0)
		if err != nil || n == 0 {
			return err
		}
		messages, err := unix.ParseSocketControlMessage(control)
		if err != nil {
			return err
		}
		fds, err := unix.ParseUnixRights(&messages[0])
		if err != nil {
			return err
		}
		server := rpc.NewServer()
		if err := server.Register(&Memory{fd: fds[0]}); err != nil {
			return err
		}
		go server.ServeConn(os.NewFile(uintptr(fds[1]), "mapping"))
	}
}

// Memory is the mapper's side of a [mapping]. It and [Range] are exported for package rpc.
type Memory struct {
	fd    int
	bytes []byte
}

// Range is a part of a mapping, with a length to read, or cells of that length to write.
type Range struct {
	At, Length, Stride int
	Bytes              []byte
}

func (m *Memory) Map(length int, _ *struct{}) error {
	flags, err := unix.FcntlInt(uintptr(m.fd), unix.F_GETFL, 0)
	if err != nil {
		return err
	}
	access := unix.PROT_READ
	if flags&unix.O_ACCMODE == unix.O_RDWR {
		access |= unix.PROT_WRITE
	}
	m.bytes, err = unix.Mmap(m.fd, 0, length, access, unix.MAP_SHARED)
	return err
}

func (m *Memory) Read(r Range, got *[]byte) error {
	*got = make([]byte, r.Length)
	return copyMapped(*got, m.bytes[r.At:][:r.Length])
}

func (m *Memory) Write(r Range, _ *struct{}) error {
	for cell := range slices.Chunk(r.Bytes, r.Length) {
		if err := copyMapped(m.bytes[r.At:][:len(cell)], cell); err != nil {
			return err
		}
		r.At += r.Stride
	}
	return nil
}

func (m *Memory) Sync(int, *struct{}) error { return unix.Msync(m.bytes, unix.MS_SYNC) }

func (m *Memory) Close(int, *struct{}) error {
	return errors.Join(unix.Munmap(m.bytes), unix.Close(m.fd))
}

// copyMapped returns an error where a program would get SIGBUS.
func copyMapped(to, from []byte) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("SIGBUS: %v", fault)
		}
	}()
	copy(to, from)
	return nil
}

// The mapper sees what a program with a mapping sees, and also the signal behind the end of the file.
func TestMapper(t *testing.T) {
	m, path := startMapper(t), t.TempDir()+"/f"
	check(t, os.WriteFile(path, []byte("old bytes"), 0o644))
	mapped, err := m.mmap(openAs(t, path, os.O_RDWR), 1<<20)
	check(t, err)
	check(t, mapped.writeAndSync(0, []byte("new")))
	readOnce(t, path, []byte("new bytes"))
	if got, err := mapped.read(2, 4); err != nil || string(got) != "w by" {
		t.Errorf("the mapping has %q; %v", got, err)
	}
	if _, err := mapped.read(0, mapped.length); err == nil {
		t.Error("no error behind the end of the file")
	}
	check(t, mapped.close())
}
