package metastore

import (
	"errors"
	"fmt"
	"slices"

	"goosefs/metastore/metapb"

	"google.golang.org/protobuf/proto"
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
	// Files are the numbers of the files and directories whose bytes, attributes or names have changed, from [FilesFormat] on.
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

// Format is the newest format of commands and records that this program reads and writes. A
// leader uses those of a format only when all members know it: one that ignored a
// field would come to another state.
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
const Format = 16

// FormatOf is the oldest format that has a command with all that is set in it.
func FormatOf(c any) int {
	if needsQueues(c) {
		return QueuesFormat
	}
	if needsFollows(c) {
		return FollowsFormat
	}
	if needsEarly(c) {
		return EarlyFormat
	}
	if withholds(c) {
		return WithholdingFormat
	}
	if c, ok := c.(LoadEntries); ok && slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.FollowedLink != "" }) {
		return FollowedLinkFormat
	}
	if _, ok := c.(CopyStored); ok {
		return copyFormat
	}
	if _, ok := c.(ShareFiles); ok {
		return SharedFormat
	}
	if needsMirror(c) {
		return MirrorFormat
	}
	if c, ok := c.(StartJob); ok && (c.Options.List != "" || c.Options.Hosts != "") {
		return SelectionFormat
	}
	if c, ok := c.(Advance); ok && slices.ContainsFunc(c.Steps, func(s Step) bool { return s.Kind == Overtake }) {
		return OvertakeFormat
	}
	if needsMetadata(c) {
		return MetadataFormat
	}
	if c, ok := c.(AddMount); ok && c.Followed {
		return FollowedFormat
	}
	if _, ok := c.(BeginPart); ok {
		return PartsFormat
	}
	if c, ok := c.(PutObject); ok && (c.Implies || c.Dir) {
		return ImpliedFormat
	}
	if needsObjects(c) {
		return ObjectsFormat
	}
	if needsSealed(c) {
		return SealedFormat
	}
	if needsFiles(c) {
		return FilesFormat
	}
	if needsLog(c) {
		return LogFormat
	}
	isNew := false
	switch c := c.(type) {
	case CreateFile:
		if c.CopyOf != 0 {
			return 4
		}
	case SetAttribute:
		isNew = c.FromSource
	case UpdateMount:
		isNew = len(c.Secrets) > 0
	case Rename:
		if c.Replace {
			return 5
		}
		isNew = c.Deferred
	case Delete:
		isNew = c.Deferred || c.KeepHidden || c.Newest != 0
	case StartJob:
		if c.Kind != LoadJob {
			return 4
		}
		isNew = true
	case FinishIntent, AdvanceJob, EndJob:
		isNew = true
	case RaiseFormat:
		return 3
	case PublishFile:
		if len(c.Content) > 0 {
			return 6
		}
		return 5
	case ReserveIDs:
		return 5
	}
	if isNew {
		return 2
	}
	return 1
}

func needsMetadata(c any) bool {
	switch c := c.(type) {
	case PersistLinks:
		return true
	case Advance:
		return len(c.Recent) > 0 || slices.ContainsFunc(c.Steps, func(s Step) bool { return s.Described != 0 })
	case LoadEntries:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Described != 0 })
	case command:
		return c.head().Store&KeepsMetadata != 0
	}
	return false
}

func needsObjects(c any) bool {
	switch c := c.(type) {
	case PutObject, StartMultipart, AddPart, AbortMultipart, AddAccessKey, RemoveAccessKey:
		return true
	case ReplaceSecrets:
		return len(c.Keys) > 0
	}
	return false
}

func needsFiles(c any) bool {
	switch c := c.(type) {
	case PatchFile, Link, Release, SetSessions:
		return true
	case Delete:
		return c.Retain
	case Rename:
		return c.Retain
	case PublishFile:
		return c.ModNanos != 0
	case SetAttribute:
		return c.ModNanos != 0 || c.AccessNanos != 0
	}
	return false
}

func needsLog(c any) bool {
	if c, ok := c.(command); ok {
		if h := c.head(); h.Client != "" || h.Wait || h.Store != 0 {
			return true
		}
	}
	switch c := c.(type) {
	case OpenLog, Advance, BeginUpload:
		return true
	case Delete:
		return c.Unchecked || c.IfIncomplete
	case RemoveMount:
		return c.Discard
	case LoadEntries:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Archived })
	}
	return false
}

// commandVersion rises when a command's meaning changes or it gets a field that
// an older program must not overlook.
const commandVersion = 1

func encode(c command) []byte { return marshal(messageOf(c)) }

func messageOf(c command) *metapb.Command {
	h := c.head()
	m := &metapb.Command{
		Version: commandVersion, TimeMs: h.Time, User: h.User, Group: h.Group, Client: h.Client, Wait: h.Wait, Abilities: uint32(h.Store),
		PassedLink: h.PassedLink, Queue: h.Queue,
	}
	if h.OpID != (OpID{}) {
		m.OpId = h.OpID[:]
	}
	c.fill(m)
	return m
}

// decode is the inverse of encode. It refuses what it does not know to the last
// field, as a member that ignored something would differ from the others.
func decode(b []byte) (command, error) {
	var m metapb.Command
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	return decodeMessage(&m)
}

func decodeMessage(m *metapb.Command) (command, error) {
	if r, ok := m.Body.(*metapb.Command_RaiseFormat); ok && r.RaiseFormat.Format > Format {
		return nil, &NewerError{What: "The journal", Format: int(r.RaiseFormat.Format), Program: r.RaiseFormat.Program}
	}
	if m.Version != commandVersion {
		return nil, fmt.Errorf("version %d, this program knows %d", m.Version, commandVersion)
	}
	h := Header{Time: m.TimeMs, User: m.User, Group: m.Group, Client: m.Client, Wait: m.Wait, Store: Abilities(m.Abilities), PassedLink: m.PassedLink, Queue: m.Queue}
	if copy(h.OpID[:], m.OpId); len(m.OpId) != 0 && len(m.OpId) != len(h.OpID) {
		return nil, fmt.Errorf("operation id of %d bytes", len(m.OpId))
	}
	body := bodyOf(m)
	if body == nil {
		return nil, errors.New("no body that this program knows")
	}
	if err := checkKnown(m, body); err != nil {
		return nil, err
	}
	if list, is := body.(*metapb.ApplyList); is {
		return applyListOf(h, list)
	}
	return commandOf(h, body), nil
}

func checkKnown(parts ...proto.Message) error {
	for _, part := range parts {
		if unknown := part.ProtoReflect().GetUnknown(); len(unknown) > 0 {
			return fmt.Errorf("%d bytes of unknown fields", len(unknown))
		}
	}
	return nil
}

func bodyOf(m *metapb.Command) proto.Message {
	switch b := m.Body.(type) {
	case *metapb.Command_CreateFile:
		return b.CreateFile
	case *metapb.Command_CompleteFile:
		return b.CompleteFile
	case *metapb.Command_CreateDirectory:
		return b.CreateDirectory
	case *metapb.Command_Delete:
		return b.Delete
	case *metapb.Command_Rename:
		return b.Rename
	case *metapb.Command_SetAttribute:
		return b.SetAttribute
	case *metapb.Command_AddMount:
		return b.AddMount
	case *metapb.Command_RemoveMount:
		return b.RemoveMount
	case *metapb.Command_UpdateMount:
		return b.UpdateMount
	case *metapb.Command_LoadEntries:
		return b.LoadEntries
	case *metapb.Command_Reap:
		return b.Reap
	case *metapb.Command_SetNamespace:
		return b.SetNamespace
	case *metapb.Command_CreateSymlink:
		return b.CreateSymlink
	case *metapb.Command_SetAcl:
		return b.SetAcl
	case *metapb.Command_FinishIntent:
		return b.FinishIntent
	case *metapb.Command_StartJob:
		return b.StartJob
	case *metapb.Command_AdvanceJob:
		return b.AdvanceJob
	case *metapb.Command_EndJob:
		return b.EndJob
	case *metapb.Command_RaiseFormat:
		return b.RaiseFormat
	case *metapb.Command_ReserveIds:
		return b.ReserveIds
	case *metapb.Command_PublishFile:
		return b.PublishFile
	case *metapb.Command_OpenLog:
		return b.OpenLog
	case *metapb.Command_PersistLinks:
		return b.PersistLinks
	case *metapb.Command_CopyStored:
		return b.CopyStored
	case *metapb.Command_RetireId:
		return b.RetireId
	case *metapb.Command_ApplyList:
		return b.ApplyList
	case *metapb.Command_RevokeGrants:
		return b.RevokeGrants
	case *metapb.Command_SetWithholding:
		return b.SetWithholding
	case *metapb.Command_Advance:
		return b.Advance
	case *metapb.Command_BeginUpload:
		return b.BeginUpload
	case *metapb.Command_PatchFile:
		return b.PatchFile
	case *metapb.Command_Link:
		return b.Link
	case *metapb.Command_ShareFiles:
		return b.ShareFiles
	case *metapb.Command_Forget:
		return b.Forget
	case *metapb.Command_Release:
		return b.Release
	case *metapb.Command_SetSessions:
		return b.SetSessions
	case *metapb.Command_ReplaceSecrets:
		return b.ReplaceSecrets
	case *metapb.Command_PutObject:
		return b.PutObject
	case *metapb.Command_StartMultipart:
		return b.StartMultipart
	case *metapb.Command_BeginPart:
		return b.BeginPart
	case *metapb.Command_AddPart:
		return b.AddPart
	case *metapb.Command_AbortMultipart:
		return b.AbortMultipart
	case *metapb.Command_AddAccessKey:
		return b.AddAccessKey
	case *metapb.Command_RemoveAccessKey:
		return b.RemoveAccessKey
	}
	return nil
}

func commandOf(h Header, body proto.Message) command {
	switch b := body.(type) {
	case *metapb.CreateFile:
		return createFileOf(h, b)
	case *metapb.CompleteFile:
		return completeFileOf(h, b)
	case *metapb.CreateDirectory:
		return createDirectoryOf(h, b)
	case *metapb.Delete:
		return deleteOf(h, b)
	case *metapb.Rename:
		return renameOf(h, b)
	case *metapb.SetAttribute:
		return setAttributeOf(h, b)
	case *metapb.AddMount:
		return addMountOf(h, b)
	case *metapb.RemoveMount:
		return removeMountOf(h, b)
	case *metapb.UpdateMount:
		return updateMountOf(h, b)
	case *metapb.LoadEntries:
		return loadEntriesOf(h, b)
	case *metapb.Reap:
		return Reap{Header: h}
	case *metapb.SetNamespace:
		return setNamespaceOf(h, b)
	case *metapb.CreateSymlink:
		return createSymlinkOf(h, b)
	case *metapb.SetACL:
		return setACLOf(h, b)
	case *metapb.FinishIntent:
		return finishIntentOf(h, b)
	case *metapb.StartJob:
		return startJobOf(h, b)
	case *metapb.AdvanceJob:
		return advanceJobOf(h, b)
	case *metapb.EndJob:
		return endJobOf(h, b)
	case *metapb.RaiseFormat:
		return RaiseFormat{Header: h, Format: int(b.Format), Program: b.Program}
	case *metapb.ReserveIDs:
		return ReserveIDs{Header: h}
	case *metapb.PublishFile:
		return publishFileOf(h, b)
	case *metapb.OpenLog:
		return OpenLog{Header: h, Files: b.Files, Last: b.Last, Restored: b.Restored}
	case *metapb.CopyStored:
		return copyStoredOf(h, b)
	case *metapb.RetireID:
		return RetireID{Header: h, ID: b.Id}
	case *metapb.RevokeGrants:
		return RevokeGrants{Header: h, Holder: b.Holder, Tree: b.Tree}
	case *metapb.SetWithholding:
		return SetWithholding{Header: h, File: b.File, To: Withholding(b.Withholding)}
	case *metapb.PersistLinks:
		return PersistLinks{Header: h, Links: b.Links}
	case *metapb.Advance:
		return advanceOf(h, b)
	case *metapb.BeginUpload:
		return beginUploadOf(h, b)
	case *metapb.PatchFile:
		return patchFileOf(h, b)
	case *metapb.Link:
		return linkOf(h, b)
	case *metapb.ShareFiles:
		return shareFilesOf(h, b)
	case *metapb.Forget:
		return Forget{Header: h, Dir: b.Dir, IDs: b.Ids}
	case *metapb.Release:
		return Release{Header: h, Files: b.Files}
	case *metapb.SetSessions:
		return SetSessions{Header: h, IDs: b.Ids}
	case *metapb.ReplaceSecrets:
		return replaceSecretsOf(h, b)
	case *metapb.PutObject:
		return putObjectOf(h, b)
	case *metapb.StartMultipart:
		return StartMultipart{Header: h, Path: b.Path, Description: b.Description}
	case *metapb.BeginPart:
		return BeginPart{Header: h, Path: b.Path, Multipart: b.Multipart, File: b.File, Token: b.Token, Upload: b.Upload}
	case *metapb.AddPart:
		return AddPart{Header: h, Path: b.Path, Upload: b.Upload, Part: uploadedPartOf(b.Part)}
	case *metapb.AbortMultipart:
		return AbortMultipart{Header: h, Path: b.Path, Upload: b.Upload, IfTouched: b.IfTouched}
	case *metapb.AddAccessKey:
		return AddAccessKey{Header: h, Key: accessKeyOf(b.Key)}
	case *metapb.RemoveAccessKey:
		return RemoveAccessKey{Header: h, ID: b.Id}
	}
	panic("metastore: a body without command: " + string(body.ProtoReflect().Descriptor().Name()))
}
