package metastore

import (
	"fmt"
	"syscall"
)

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
	Encode() []byte
	// apply decides first and changes then: when it returns an error it has
	// changed nothing.
	apply(*tree) (*Result, error)
}

func (h Header) head() Header { return h }

func (h *Header) header() *Header { return h }

// Format is the newest format of commands and records that this program reads and writes. They are all listed below.
const Format = 17

// RaiseFormat says that all members know a format, and that commands of it may follow. From then on a program that does
// not know the format refuses the log, the database, and its images.
type RaiseFormat struct {
	Header
	Format  int
	Program string // the version of the program that asks for it
}

// Encode is the command as the log holds it.
func (c RaiseFormat) Encode() []byte { return encode(c) }

func (c RaiseFormat) name() string { return "raiseformat" }

func (c RaiseFormat) apply(t *tree) (*Result, error) {
	t.s.state.format = max(t.s.state.format, c.Format)
	return &Result{}, nil
}

// Format is the format that a program must know to read the state.
func (c *core) Format() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.format
}

// NewerError is about something that a newer program wrote.
type NewerError struct {
	What    string // begins a sentence
	Format  int
	Program string // the version of the program that wrote it
}

func (e *NewerError) Error() string {
	program := "a newer version of goosefs"
	if e.Program != "" {
		program = "goosefs " + e.Program
	}
	return fmt.Sprintf("%s has format %d, written by %s; this version reads formats 1 to %d. Install that version again, or a later one",
		e.What, e.Format, program, Format)
}

func (e *NewerError) Unwrap() error { return syscall.EPROTONOSUPPORT }

// Journals that earlier releases have stored are replayed as they were first applied: a master that was killed has entries after its
// checkpoint. So some commands have another effect before a [RaiseFormat], which all members apply at the same place in the log, and
// before [OpenLog]. A leader proposes both before it serves, so no new command takes these branches, except those of format 17: a journal
// stays at 16 while a master of release 0.7 is a member.
//
// The formats and what each has added:
//
//	1  the first release
//	2  what under file systems follow later ([Intent]), jobs, SetAttribute.FromSource, UpdateMount.Secrets
//	3  RaiseFormat
//	4  jobs that do more than load, CreateFile.CopyOf
//	5  ReserveIDs, PublishFile, Rename.Replace
//	6  PublishFile.Content
//	7  Inode.ChangeTime
//	8  the write-back log
//	9  numbers of files, PatchFile, Link, files that are open without a name, sessions, nanoseconds
//	10 sealed secrets, ReplaceSecrets
//	11 PutObject, multipart uploads, access keys
//	12 the step Overtake; links and attributes in buckets; Advance.Recent; PutObject.Implies and Dir; BeginPart; AddMount.Followed
//	13 Forget, Inode.Origin, the rights of vanished names, LoadEntries.Retain; ShareFiles; JobOptions.List and Hosts
//	14 withheld files, followed links, CopyStored
//	15 early uploads that follow their files; RetireID; BeginUpload.Mount
//	16 ApplyList, grants
//	17 Inode.StatusTime; the times of directories follow the names in their UFS; SetLockLeases; the order of small files; conditional records;
//	   checksums of content
const (
	firstFormat        = 2  // of a state before any [RaiseFormat]
	changeTimeFormat   = 7  // commands set [Inode.ChangeTime]
	filesFormat        = 9  // a file keeps its number through its versions
	sealedFormat       = 10 // changes of mounts and access keys are counted
	metadataFormat     = 12 // buckets keep links and attributes, see [KeepsMetadata]
	overtakeFormat     = 12 // records can pass a conflict, see [Overtake]
	mirrorFormat       = 13 // inodes have an [Origin], and vanished names keep their rights
	followedLinkFormat = 14 // no change passes an [Inode.FollowedLink]
	withholdingFormat  = 14 // files can be withheld, see [Withholding]
	timesFormat        = 17 // see attributes.go
	lockLeasesFormat   = 17 // see [SetLockLeases]
	contentSumFormat   = 17 // see [MaxContent]
	editFormat         = 17 // see [Edit]
	ownersFormat       = 17 // records have owners, and a directory with the set-group-ID bit hands on its group
	pointerFormat      = 17 // every small file waits for large ones, see [rank.awaitedBefore17]
)
