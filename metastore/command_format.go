package metastore

import "slices"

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
