package draft

// stage is how far the under file system is with a file.
type stage uint8

const (
	unfinished stage = iota // the under file system waits for another version, or to hear that none follows
	finished                // it goes to the under file system as it is published
	removed                 // no path leads to it: what is written stays on this host
)

// event is what moves a file to another stage.
type event uint8

const (
	publishedOpen event = iota // the masters have a version, and expect another
	publishedLast              // they have a version, and expect none
	lostName
)

// after is the table of transitions.
func (s stage) after(e event) stage {
	return [...][3]stage{
		// publishedOpen, publishedLast, lostName
		unfinished: {unfinished, finished, removed},
		finished:   {unfinished, finished, removed},
		removed:    {removed, removed, removed},
	}[s][e]
}

// step moves the file on. The caller holds its lock, and notes the change in the journal.
func (f *File) step(e event) {
	if e == lostName {
		f.endUpload()
	}
	f.stage = f.stage.after(e)
}
