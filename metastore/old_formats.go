package metastore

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
	timesFormat        = 17 // see change_time.go
	lockLeasesFormat   = 17 // see [SetLockLeases]
	contentSumFormat   = 17 // see content.go
	editFormat         = 17 // see [Edit]
	ownersFormat       = 17 // records have owners, and a directory with the set-group-ID bit hands on its group
	pointerFormat      = 17 // every small file waits for large ones, see old_order.go
)
