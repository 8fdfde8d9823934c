package roles

import (
	"io/fs"
	"os"
)

// ownProgram is what this process runs. It is there, though its file may be gone.
const ownProgram = "/proc/self/exe"

// serverProgram chooses what the holder of a mount starts: the installed program, unless that very file has failed to serve.
type serverProgram struct {
	installed string      // the path where an upgrade puts the new one
	started   fs.FileInfo // the file that was there at the last start; nil: none
	unfit     fs.FileInfo // the file that failed; nil: none
}

// next is the path of the program to start now.
func (p *serverProgram) next() string {
	var err error
	if p.started, err = os.Stat(p.installed); err != nil || p.unfit != nil && sameProgram(p.started, p.unfit) {
		return ownProgram
	}
	return p.installed
}

// failed notes that the last process could not serve.
func (p *serverProgram) failed() { p.unfit = p.started }

// tryAgain gives the installed program another chance: what it lacked may be there by now.
func (p *serverProgram) tryAgain() { p.unfit = nil }

// sameProgram looks at more than the inode, whose number the next file may get.
func sameProgram(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}
