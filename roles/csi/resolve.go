package csi

import (
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links the kernel follows in one path.
const maxLinks = 40

// resolveIn opens a path with O_PATH as if the directory root were "/". That is RESOLVE_IN_ROOT of openat2, which needs Linux 5.6.
// The kernel resolves only single names, and neither links nor "..", so no change of the tree meanwhile leads out of it.
func resolveIn(root int, path string) (int, error) {
	walked := []int{root}
	backTo := func(depth int) {
		for _, fd := range walked[depth:] {
			unix.Close(fd)
		}
		walked = walked[:depth]
	}
	defer backTo(1)
	for links := 0; path != ""; {
		var name string
		switch name, path, _ = strings.Cut(path, "/"); name {
		case "", ".":
			continue
		case "..":
			backTo(max(1, len(walked)-1))
			continue
		}
		fd, err := unix.Openat(walked[len(walked)-1], name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return -1, err
		}
		walked = append(walked, fd)
		target, err := linkTarget(fd)
		if err != nil {
			return -1, err
		}
		if target == "" {
			continue
		}
		if links++; links > maxLinks {
			return -1, unix.ELOOP
		}
		if backTo(len(walked) - 1); target[0] == '/' {
			backTo(1)
		}
		path = target + "/" + path
	}
	return unix.FcntlInt(uintptr(walked[len(walked)-1]), unix.F_DUPFD_CLOEXEC, 0)
}

// linkTarget is empty for anything but a symbolic link.
func linkTarget(fd int) (string, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFLNK {
		return "", err
	}
	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", target)
	return string(target[:max(n, 0)]), err
}
