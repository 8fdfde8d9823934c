package metastore

import "goosefs/metastore/metapb"

// OpID is the id a caller gave to an operation, to be able to ask again without
// doing it twice. Zero is none.
type OpID [16]byte

// Header is what every command carries besides its own fields. The leader fills
// it in before the command enters the log.
type Header struct {
	OpID  OpID
	Time  int64 // ms since 1970, by the leader's clock: the "now" of the command
	User  string
	Group string // of the user; both own what the command creates

	// The following are for the write-back log, and are zero until that is open.

	Client string // the process that asks for the change
	// Wait holds a change of names back until the UFS has made it. The Result then has nothing but the record that holds it. A change of
	// what has records of its own is not held.
	Wait  bool
	Store Abilities // of the UFS that the command is about

	// PassedLink is the path of the deepest followed link that the leader lets a removal, rename or change of attributes pass through.
	PassedLink string

	// Queue is that of the mount which asks for the change, if it holds a tree. See [Grant].
	Queue uint64
}

// Abilities say what a UFS can do.
type Abilities uint8

// The abilities. They are stored: do not reorder.
const (
	CopiesToMove    Abilities = 1 << iota // it moves a directory object by object
	KeepsAttributes                       // modes and times
	KeepsLinks
	KeepsMetadata // it gets all attributes with each change of any, and shows them and links to whoever lists it
	KeepsOwners
)

// Result is what a command did.
type Result struct {
	// Inode is the file or directory concerned as it is after the command; zero
	// where there is none left.
	Inode Inode
	// Path is where it is, in its one spelling.
	Path string
	// Removed are the ids of files that no longer exist, sorted: their blocks may
	// be freed. Ids of a large tree that was deleted come in the results of many
	// commands, so they are to be looked for in every result.
	Removed []int64
	// Surviving are the ids of shared bytes that have lost one of their paths, and perhaps a pin with it.
	Surviving []int64
	// Unreaped: there is more to remove; Reap does it.
	Unreaped bool
	// Mount is the mount that was added, changed or removed.
	Mount Mount
	// Changed counts the entries that LoadEntries found new, changed or gone.
	Changed int64
	// Job is the id of the one that was started.
	Job int64
	// Reserved is the first of the ids that were reserved, or that of a multipart upload.
	Reserved int64
	// Held is the record that holds the command back, see [Header.Wait].
	Held uint64
	// Touched are the paths that have changed in the namespace, besides those that the command names.
	Touched []string
	// Files are the numbers of the files and directories whose bytes, attributes or names have changed.
	Files []int64
	// Refusal is why an [ApplyList] has stopped at the change with the sequence Refused.
	Refusal error
	Refused uint64
}

// command is a decoded command. Its methods are in the file of its operation.
type command interface {
	// name is the Op of its errors.
	name() string
	head() Header
	// fill puts the body into the message.
	fill(*metapb.Command)
	// apply decides first and changes then: when it returns an error it has
	// changed nothing.
	apply(*tree) (*Result, error)
}

func (h Header) head() Header { return h }
