package wire

import (
	"fmt"
	"strings"

	"goosefs/internal/wire/clusterpb"
)

// FORMERLY Package dropped reports the bytes that programs wrote to a mount, and that the mount could not publish.
//
// The program gets an error from close, but a shell ignores that. So the mount also reports to the leader, which tells fs flush, status,
// umount and run:
//
//   - The mount reports before the close returns, because the kernel releases the file only afterwards. Until then the bytes are still
//     there, and a publication that succeeds withdraws the report (draft/dropped.go).
//   - The mount's [Ledger] has its reports for as long as it lives. Its session takes them to each new leader.
//   - The leader keeps them in memory, also after the session. It ends a report when the file is removed or written anew, or when a user
//     acknowledges it, and tells the mount so (roles/master/dropped_writes.go).
//   - What is [Parked] stays on the mount's disk, so its reports outlive both the mount and the leader.

// DroppedQuery selects reports.
type DroppedQuery struct {
	Path  string // the files are at or below it
	Point string // of a mount on the caller's host; empty: all mounts
}

// DroppedFile is a file that lacks bytes which were written to it.
type DroppedFile struct {
	Path   string `json:"path,omitempty"` // this and Reason are only for superusers
	Bytes  int64  `json:"bytes"`          // 0: not known
	Reason string `json:"reason,omitempty"`
}

// DroppedFiles are sorted by path.
type DroppedFiles []DroppedFile

// DroppedFilesOf converts the leader's answer.
func DroppedFilesOf(reports []*clusterpb.DroppedWrite) (files DroppedFiles) {
	for _, r := range reports {
		files = append(files, DroppedFile{string(r.GetPath()), r.GetBytes(), r.GetReason()})
	}
	return files
}

func (f DroppedFile) String() string {
	amount := "some bytes"
	if f.Bytes > 0 {
		amount = fmt.Sprintf("%d byte(s)", f.Bytes)
	}
	if f.Path == "" {
		return amount + " of a file whose name only superusers see"
	}
	return fmt.Sprintf("%q, %s: %s", f.Path, amount, f.Reason)
}

// Problem is one sentence about all files.
func (files DroppedFiles) Problem() string {
	return fmt.Sprintf("writes to %d file(s) were dropped, because the mount could not publish them", len(files))
}

// mostLines is how many files a message names.
const mostLines = 100

// Lines describes each file.
func (files DroppedFiles) Lines() (lines []string) {
	for _, f := range files[:min(len(files), mostLines)] {
		lines = append(lines, f.String())
	}
	if len(files) > mostLines {
		lines = append(lines, fmt.Sprintf("and %d more", len(files)-mostLines))
	}
	return lines
}

// String is the problem, and below it the lines.
func (files DroppedFiles) String() string {
	return files.Problem() + ":\n    " + strings.Join(files.Lines(), "\n    ")
}
