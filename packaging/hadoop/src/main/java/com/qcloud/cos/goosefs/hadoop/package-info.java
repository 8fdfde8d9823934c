/**
 * goosefs as a Hadoop file system, under the class names of GooseFS's own client.
 *
 * <p>{@code FileSystem} ({@code gfs://}) and each {@code BucketFileSystem} ({@code cosn://}, {@code s3a://}, {@code oss://}) differ only in
 * how a Hadoop path becomes a path of the namespace. Below them, from the top:
 *
 * <pre>
 *   ClusterFileSystem        Hadoop's rules for names
 *   FileInput, FileOutput    Hadoop's streams
 *   LocalBlock, RemoteRange  the bytes of a block: from a worker's disk, or from any worker's stream
 *   IdleBlocks               local blocks between two streams
 *   Publication, Patches     a new file gets its name; one that has a name grows or shrinks
 *   Shipment, BlockUpload    new bytes on their way to workers, from a Spool
 *   Namespace, Workers       the calls of the leader; which worker to ask
 *   Masters                  finds the leader and repeats calls
 *   Server, Call, Tls        one authenticated connection, and one call on it
 *   Settings                 the properties
 * </pre>
 *
 * <p>A file's id is its version, so a stream that keeps the id never mixes two versions. A new file gets its name in one step, when it
 * is closed or flushed. Every change has an operation id, so it takes effect once however often it is sent.
 */
package com.qcloud.cos.goosefs.hadoop;
