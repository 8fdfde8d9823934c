// Package object is what the kinds of under file systems that keep objects in buckets have in common: everything but
// their addresses, credentials and options, which are in s3, cosn, oss, gs and azure. What each vendor's store can do is in [Profiles].
//
// All requests go through the interface of package store, one attempt for each call. s3store and azstore implement it.
// [UFS] names the parts of a mount.
//
// # Keys and names
//
// An object's key is the mount's prefix and its name. A directory is a key that ends in a slash (a marker), or the common
// beginning, up to a slash, of other keys. What a file system cannot show is left out of listings, with one line in the
// log, and hides nothing beside it:
//
//   - an object "a" beside keys below "a/": the directory is shown, the object is not;
//   - an empty element ("a//b"), "." and "..", control characters, bytes that are not UTF-8, elements above 255 bytes;
//   - the content of a marker.
//
// An empty object "d_$folder$" is a marker, too: see list.go. scan.go says how listings come into order,
// late.go how they are corrected where they lag.
//
// A directory that only other keys made would vanish with the last of them: removals and renames leave a marker then.
// Links, modes and times are metadata of objects: marks.go says where they are looked for.
//
// # Versions
//
// A version is the ETag and the length, on versioned buckets also the version's id. Each range is asked for by If-Match
// (and the id) and handed over only if the answer has the same ETag, the exact bounds and the exact length.
//
// # Writing
//
// Parts go up while a file is written, several at once, and become the object in one step at Complete. Nothing is visible
// before. A move copies within the store and then deletes. condition.go says how a [ufs.Changer] spares what other programs wrote.
// splice.go says how an upload takes ranges of objects, describe.go what a copy and a new version keep of an object.
//
// # Decisions
//
//   - Where does another cluster find links and modes? In the metadata of objects. It reads that only in directories that a listing shows
//     to be marked (marks.go, roles/master/metasync, roles/master/writeback/attributes.go).
//
// # Listings that lag
//
// A listing of COS may lack a new object, or show one that was replaced or removed. goosefs never takes a listing as proof of its own
// changes.
//
//   - COS and generic stores: The leader remembers each key that it has changed for 5 minutes; for COS in the journal, so that the next
//     leader knows it too. Where a listing says otherwise, a HEAD decides. A listing that is up to date costs nothing more.
//   - COS: A HEAD also confirms each lookup of a file, and each object before it is removed.
//   - COS, for 5 minutes after the leader or the mount's options change: A rename or removal of a directory looks up every name that
//     goosefs knows in it. A listing that contradicts the namespace is checked by lookups. This covers the requests that were under way.
//   - objects of other programs: appear when the object store lists them. A directory that is renamed before that leaves them under the old
//     name.
//
// # Marked directories
//
// Azure's listings show metadata, so it needs no marks. Those of other stores show none, so it is read only where some is expected:
//
//   - A directory that goosefs made has x-amz-meta-goosefs-made on its marker; one of s3fs has x-amz-meta-mode and x-amz-meta-uid. Each
//     entry costs a HEAD.
//   - A directory that goosefs wrote into, or the root, has a hidden empty key .goosefs-attrs-TIME/. Each subdirectory and each object
//     newer than TIME costs a HEAD.
//   - Any other directory costs a HEAD of its marker, if it has one.
//
// A mount stops probing such markers for a minute when eight were not of s3fs, and a later listing catches up. The root of a bucket has no
// marker, so the attributes of what s3fs has put directly there are not shown.
//
// At COS, TIME is rounded down to five minutes. A mark stays until its directory is removed, so the one in the mount's root stays for good.
// SeaweedFS keeps no metadata of a marker: there each directory gets a mark, and has the time at which it was stored.
//
// A link also costs a GET. The leader makes these requests concurrently, and repeats them only for objects that a listing
// shows to be newer. The first lookup in a directory reads its first 1,000 names, which show the mark. It takes one more request if the
// name is not among them.
//
// Listing only names through a mount, as ls -U and os.listdir do, costs no HEAD for files if a directory has more than eight. Such a
// listing is cached for a minute at most. It has no inode numbers, and no type for files below 4 KiB, which may be links: find and os.walk
// look those up. After 16 lookups at most, the attributes of the whole directory are read.
//
// # Changes
//
// Attributes go with a pending file. For a stored one, chmod, touch or setfattr has the object store copy the object onto itself, with the
// effects of a rename. In a versioned bucket that makes another version. An object without an mtime gets a new time from a rename, too.
// Metadata that goosefs has not read stays as it is: touch keeps a stored mode that the mount does not show.
//
// A directory keeps the time that it had when it was stored, or that a program has set. Later changes of its entries do not rewrite the
// marker, so directories that are written one after another, such as checkpoints, keep their order. A host that already knows a directory
// does not follow another host's change of its mode or time, unless it asks for the present state (fs ls -f of that path).
//
// # Failures
//
// What goosefs does, by the cause of the failure:
//
//   - throttling by the object store, KMS or STS, expired keys, a timeout, an error of the server or the network: tries again, with pauses
//     of up to a minute. The change is never parked.
//   - a request that the object store refuses: no right, a bad argument, a disabled key, no such bucket: parks it with the object store's
//     reason, at the second refusal. A parked write is still tried once a minute, or once an hour if all its bytes were sent in vain.
//   - an upload that can no longer be completed, as after a delete of its key at Amazon: begins a new upload. The third such failure counts
//     as a refusal.
//
// Google and R2 take one write a second for a key, so goosefs keeps its writes of a key a second apart there.
//
// # Parts
//
// An upload has at most 10,000 parts. Those of a cached file are read while they are sent. For a stream a worker reserves the memory of five,
// and sends more at once as its link and budget allow.
//
// The parts, if the file's length
//
//   - is known: files of a mount, ASYNC_THROUGH, fs persist: are equal: the mount's part size, or a 10,000th of the file if that is more
//     (477 MiB for 5 TB).
//   - is not known: a stream under THROUGH or CACHE_THROUGH: start at the mount's part size and double with each 1,000.
//   - is not known, at R2: are equal, and at least 64 MiB. That holds 625 GiB; a longer stream fails with EFBIG. For 5 TB, set the part
//     size to 512MB.
//
// If a generic store refuses parts of different sizes, the upload is begun anew and the mount sends equal ones from then on.
//
// # Unchanged ranges and holes
//
// The new version of a file can reuse ranges of the old one, or of another file in the mount. Each range is pinned to its version, like a
// read. If another program changes the file meanwhile, the upload fails with ESTALE.
//
// A part has at least 5 MiB, or the mount's part size if that is less, and at least a 10,000th of the file. Shorter unchanged ranges are
// read and sent again, and so is the padding that brings a changed part to that size. So 100 bytes appended to 20 MiB move about 100 bytes,
// a change in the middle moves 5 MiB each way, and changes 1 MiB apart move the whole file, with one GET and one PUT for each part.
//
// Before its first copy, a process tests the object store with two copies that must fail: one with a wrong ETag, and one past the end. If
// the object store accepts either, or cannot copy, goosefs reads the ranges itself, and the log says the store does not copy ranges of one
// version. Where copied parts get no CRC32C of their own, as in versitygw 1.8, uploads that replace 5 MiB or more are checked by
// Content-MD5.
package object
