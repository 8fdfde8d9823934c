// Package draft holds the files that are written through a mount.
//
// A [File] is a published version, and the changes that nobody else sees yet. Their bytes are in a folder of this host. [File.Publish] sends
// those to workers, or along if they are few, and has the masters apply them in one step to whichever version the file has by then.
//
//	files.go, file.go      the files of a mount, and one of them; new files, and open ones that are published without being asked
//	changes.go, write.go   what programs have done, also late or under a lock, and when they have to wait
//	truncate.go            changes of the length
//	read.go                reads of the version and the changes together
//	rival.go               two hosts that each write all of a file
//	publish.go             one publication at a time, which versions the source gets, and small files that go into the mount's queue
//	patch.go               the call that applies the changes, its conditions, and a file that its source has replaced
//	transfer.go, spill.go  the way to the workers, and files that fit nowhere
//	segments.go            the bytes on this host, which its worker adopts; read.go has their checksums
//	upload.go              the upload to a bucket while a file is written; upload_run.go sends its parts
//	through.go             when a file has such an upload, and how it goes past a full cache
//	rewrite.go             files that are copied: by the mount, or by their bucket
//	follow.go              versions that others have published
//	mapped.go              what mappings write; shared_pages.go is for pages that other hosts write too
//	dropped.go             the reports of writes that are lost
//	journal.go, resume.go  what outlives the process
//	save.go, recover.go    what outlives the mount and its host, and what is parked because it cannot be published
//
// # Decisions
//
//   - What if two hosts have emptied one file? The first publication removes the old bytes, and later ones are merged. Only a program that
//     has written all of the file, with other bytes, cuts off the rest at its last close (changes.go, rival.go, fuse/authors.go).
//   - What if two hosts map one page? The leader names a patch's ranges before it applies it. The file's other writers then compare those
//     pages with what the kernel was given, and publish the difference (shared_pages.go, fuse/pages.go).
//
// # Terms
//
//   - turn: a draft's one publication in flight. A patch is in doubt if it was sent and is not acknowledged.
//   - given: the copy of a mapped page as the kernel got it, to find what a program has changed.
//   - rank: a host that writes its part of a shared file. A rival writes all of it, as another host does.
//   - demand: a recall. The leader asks a file's writers to publish before another host's patch, and they yield.
//
// # When a file is published
//
// By what happens to the file:
//
//   - closed or synced, or its mapping is: at once. Every close of a process that has opened or written it counts. A shell closes the file
//     of COMMAND > FILE once before the command starts, so that file is emptied at once and then grows like a log. The source gets only its end.
//   - only appended to: every 2 to 3 s. A large file that is written without a pause, and without O_APPEND, waits for its close.
//     So does one whose upload to a bucket has begun, which a new file's does when it has a third of the cache at the latest.
//   - written in place: also at a shortening, the end of a lock, another host's write, or when its records move.
//   - emptied to be written anew, as by O_TRUNC: also when another host writes to it. It keeps its old contents until then.
//   - open when the mount stops: with the writes so far, as on a local disk. One that was emptied keeps its old contents.
//   - unpublished for 20 s when the mount ends or dies: by the next writable mount, as far as it was saved.
//   - too large for TMPDIR or the cache: in pieces, unless it goes through to a bucket.
//
// # Calls
//
//   - write: is applied to the version that is current when it is published. Where ranges overlap, the later publication wins, not the
//     later write: order them by a lock or fsync.
//   - fallocate: only makes the file longer, whatever others write meanwhile.
//   - ftruncate to a length above 0: publishes the file before it returns, if it cuts off published bytes. If that fails, the next
//     publication makes the cut. Making the file longer counts as a write. Unpublished writes of another host may survive a truncation.
//   - O_TRUNC, ftruncate to 0: take effect at the next publication, and before any later write of another host. If several hosts empty a
//     file before any publishes that, the writes of all survive, unless each writes all of it.
//   - link: copies the file. While others keep writing to the file it can fail with ESTALE, or with ENOENT just after another of its names
//     was removed. It can be repeated.
//
// # Appends
//
// A write with O_APPEND goes to the end that the file has when it is published. The kernel splits a write of 1 MiB or more into several
// records. RWF_APPEND is a write in place, because the kernel does not pass the flag on.
//
// Unpublished records move when another host changes the length of their file. The mount then publishes all writes to that file, except
// those of mappings: at once if it became shorter, or else at the next open, stat, read or lock. If a shortened file is removed before
// that, open descriptors stay with the version before, and reads may fail with ESTALE.
//
// A read by a read-only descriptor on the writer's host publishes the records first, so that tail -f gets each once. That costs a call to
// the leader. During an election the read waits, and holds up the writer. After 10 s without a leader, a read that has not begun to publish
// returns the unpublished records, and the reader may then miss or repeat some. A reader can also miss records of other hosts if its
// descriptor writes too, or if the file has unpublished writes in place.
//
// # Prepared files
//
// A host can empty a file, write a header, and keep the file open while others add to it. Before the leader applies a write, the other
// writers of that file publish their truncation, with what they have written since. Before an append they also publish writes beyond its
// end. So a second writer can make a half-written replacement visible. The periodic publication of appends is the exception: those records
// wait until the replacement is published, and the mount logs that.
//
// The leader waits up to 3 s for a silent host, and up to 10 s for one that cannot publish. Then it applies the other host's write to the
// old contents:
//
// If the late host had
//
//   - emptied the file, and no other host had: its fsync and close fail with ESTALE until it empties the file again. Its writes are dropped
//     at its last close.
//   - created the file within 100 ms before it fell silent, and the other host has created it too: the same, with EEXIST.
//   - only written to it: its writes are applied later, and win where they overlap.
//
// # Two hosts that each write a whole file
//
// Both have made or emptied the file, and write different bytes from its start without a gap. The one that publishes last wins. If it is
// shorter, the close of its last descriptor cuts off the other's rest, even if that was synced. No call fails. The leader logs the path and
// the number of lost bytes, and counts them in goosefs_sessions_rival_cuts_total and goosefs_sessions_rival_cut_bytes_total.
//
// The rest shows after an earlier fsync. It also shows for a moment after the close if the mount cannot see the program, as in a pod, or
// needs over 2 s to search its host for other descriptors. Nothing is cut, as on a local disk, if:
//
//   - the longer one has the same bytes or zeros wherever the shorter one has written, as with a common header;
//   - either has appended, used a mapping or a lock, or read the other's bytes, or a third program has written to the file; or
//   - one publishes between two publications of the other, as when two slow COMMAND > FILE run side by side.
//
// A rank of a job that opens a file with O_TRUNC, writes only a *different* header and closes it makes the same calls as such a writer. It
// can cut off a rank that has written from the start too. Let only one rank empty the file, or write the header under a lock.
//
// # Mappings
//
// Writes to a mapping are published at msync or close. They do not make a file longer again that another host has shortened, unless the two
// hosts publish at the same moment.
//
// Mappings of several hosts may share a page, as the rows or columns of one numpy.memmap do. The kernel writes back whole pages. So the
// leader tells the file's other writers which pages a change touches, and of those they publish only the bytes that a program has changed.
// For up to 30 s, a mount that has the file open for reading and writing copies such pages to TMPDIR when it reads them. Those reads can
// take two to three times as long. Before Linux 6.16 it also copies the ones that it has read earlier, while the other host waits.
//
// If a page cannot be compared, because TMPDIR is full or the workers do not answer, it is not published, and msync or close fails with
// EIO. A page can still undo the other host's bytes if, at the moment of their publication, its own host is silent or restarts the mount's
// process.
//
// # Large files
//
// The cost of fsync depends on the change, not on the file's size. The new bytes are stored as a patch. The source still gets one ordinary
// object, and copies the unchanged parts itself. Holes take no room in the cache or in a folder.
//
// A pending patch of a file above 1 MiB depends on the object in the source. If another program replaces or removes that object, the
// unchanged parts that are not cached are gone. The change is then parked, and --keep goosefs fails.
//
// A file may be larger than TMPDIR and the cache. One that is written in order goes through to its bucket, as one version for each close or
// fsync. Any other is published in pieces before it is closed if TMPDIR is nearly full, or if the cache
// is full and the file takes more than a third of it. So is a smaller new file or append, if no wait makes room for it. The old version
// is gone with the first piece, even if a later write fails. If the cache is full, the source rewrites its object for each piece. A
// removed file that is still written must fit into TMPDIR. A hard link needs room in the cache for the whole file, unless a bucket copies it.
//
// Writers wait for room in the cache while the source takes pending files. They get ENOSPC after about 2 s if nothing is pending, and after
// 30 s if the source fails. A source that hangs is waited for until its requests time out, which takes a minute or more. No signal ends
// these waits.
//
// # Open files that are removed
//
// A removed or replaced file stays readable until its last close, or until its reader's host has been silent for 30 s. It is loaded into
// the cache before the store drops it. Such files may take two thirds of a worker's cache. A host's first open of a file that is being
// removed or replaced waits up to a minute for that to end. If it takes longer, the open or its reads may fail with ESTALE.
//
// If one does not fit, the removal from the source waits for the last close, and a call that waits for the source fails with EBUSY. A new
// file of that name stays pending meanwhile, so it gets ENOSPC unless it fits into the cache. fsadmin report ufs names the open file.
// Writes that were not published before the removal stay on their host.
package draft
