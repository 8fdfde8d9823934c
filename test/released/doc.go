// Package released opens what released versions stored, with the program as it is now.
//
// testdata has a folder for each release, named by its commit: the folders of a master and a worker that were killed by
// SIGKILL, a backup, and the checksums of the files in them. The newest also has surface.txt: its commands, flags and properties, and the
// calls of GooseFS's clients (test/project/surface_test.go reads it, and -surface writes it).
//
// A release with store.tar.gz, the folder of an S3 server, was killed with work pending: files that only the master or the worker
// has, and a rename that a bucket has followed in part. That work must arrive when the server is back. facts.txt is what commands
// printed of attributes, jobs, frozen states and namespaces.
//
// A release with state.tar.gz was written through mounts while its buckets were down: a cluster, and the folder of a goosefs mount.
// cluster.txt and one.txt have the checksums of their files, and facts.txt has links, modes, inode numbers and attributes.
//
// If it has settings.txt, it also has snapshots (v1.txt, pinned.txt), shares of the cache, a time to live, attributes in its buckets
// (attributes.txt), and files that were cached in a known order.
//
// If it has hers.txt, a snapshot that a user has made, it has three masters, and its worker and mount are told only of the first. It also
// has forgotten names, the rights of a vanished one, an unfinished job, and the worker's catalog. Its folder of MinIO is not opened.
//
// If it has jobs.txt, it has tests of its own. Its three masters began with a token, and tls/ has the certificates of hosts and users, of
// whom bob was revoked before the backup and carl after it. The tests sign them again, so that they pass on any date. It has unclosed
// files, files that were uploaded while they were written (large.txt), owners in a mounted bucket (owners.txt), tags, a copy that its bucket
// has not answered, and the folders of killed jobs of goosefs run (jobs.txt). Its source that is a folder, and MinIO's, are not opened.
//
// A release with hosts.tar.gz has tests of its own, in hosts_test.go. Its hosts had the addresses 192.0.2.x and the default ports, so each test
// gets a network of its own. The archive has the clusters first, idle and plain, with a folder for each host, and one, the folder of a
// goosefs mount; secure.tar.gz has a cluster that began with a token. Each has a backup. The lists have checksums, modes, owners and links;
// those of the queues come from the same calls on a local disk. The source of plain that is a folder is not opened. Keys and tokens are made up.
//
// To add a release, run its program with a goosefs-site.properties like the ones here, store files of every write type,
// kill both processes, and pack their folders.
package released
