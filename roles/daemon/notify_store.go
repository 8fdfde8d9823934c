package daemon

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// firstStored is the number of the first descriptor that the manager gives a process.
const firstStored = 3

// Store gives the manager a copy of an open file, which the next process of the service gets if this one dies. It takes as many as
// FileDescriptorStoreMax= of the unit says.
func (m Manager) Store(name string, file *os.File) error {
	if m.socket == "" {
		return nil
	}
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	return unix.Sendmsg(socket, []byte("FDSTORE=1\nFDNAME="+name), unix.UnixRights(int(file.Fd())), &unix.SockaddrUnix{Name: m.socket}, 0)
}

// Drop has the manager close what it has under a name.
func (m Manager) Drop(name string) error { return m.send("FDSTOREREMOVE=1", "FDNAME="+name) }

// StoredFiles gives the files that the process with the id pid got from the manager, by name.
func StoredFiles(getenv func(string) string, pid int) map[string]*os.File {
	files := make(map[string]*os.File)
	n, err := strconv.Atoi(getenv("LISTEN_FDS"))
	if err != nil || getenv("LISTEN_PID") != strconv.Itoa(pid) {
		return files
	}
	names := strings.Split(getenv("LISTEN_FDNAMES"), ":")
	for i := range min(n, len(names)) {
		unix.CloseOnExec(firstStored + i)
		files[names[i]] = os.NewFile(uintptr(firstStored+i), names[i])
	}
	return files
}
