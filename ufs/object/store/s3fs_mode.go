package store

import (
	"strconv"
	"syscall"
)

// formatMode returns a mode that both s3fs and rclone read. s3fs writes decimal ones, and takes a leading zero for octal, as C does. rclone
// takes any for octal. It reads none of a directory, which stays decimal.
func formatMode(mode uint32) string {
	if mode&syscall.S_IFMT == syscall.S_IFDIR {
		return strconv.FormatUint(uint64(mode), 10)
	}
	return "0" + strconv.FormatUint(uint64(mode), 8)
}

// parseMode also takes rclone's octal form, which has no leading zero. With the type of a file or a link, that is too large for a decimal mode.
func parseMode(text string) (mode uint32, ok bool) {
	for _, base := range []int{10, 8} {
		n, err := strconv.ParseUint(text, base, 16)
		if kind := n & syscall.S_IFMT; err == nil && (kind == syscall.S_IFREG || kind == syscall.S_IFDIR || kind == syscall.S_IFLNK) {
			return uint32(n), true
		}
	}
	return 0, false
}
