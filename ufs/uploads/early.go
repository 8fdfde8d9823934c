package uploads

import "time"

// Early is an upload whose file is still being written, as its writer names it to the leader.
type Early struct {
	Number int64  // of the file
	ID     uint64 // that the leader has given it
	// Through says that the cache has no room for the file. Its writer waits for the parts, and its patch has no other bytes.
	Through bool
	Written time.Time // when the file was last written
	Parts   []Part

	// Pin asks the masters to keep the upload able to become the file, because its writer is about to release bytes.
	Pin bool `json:"-"`
	// Status is the leader's answer.
	Status Status `json:"-"`
}

// Status is what the leader says of an [Early] upload that goes on.
type Status struct {
	Pinned   bool
	Recalled bool // another change waits until the writer has published the file
}

// Part is a part of an [Early] upload.
type Part struct {
	Index        int
	Source       int64  `json:",omitempty"` // the reserved id under which workers have its bytes, or that of the file's version
	Offset, Size int64  `json:",omitempty"` // in that
	Receipt      string `json:",omitempty"` // empty: the bucket does not have it
	Failure      string `json:"-"`
}
