package com.qcloud.cos.goosefs.hadoop;

import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import goosefs.cluster.v1.FilesOuterClass.NewBytes;
import goosefs.cluster.v1.FilesOuterClass.PatchRequest;
import goosefs.cluster.v1.FilesOuterClass.PatchedFile;
import goosefs.cluster.v1.WritesOuterClass.PublishRequest;
import java.io.FileNotFoundException;
import java.io.IOException;
import org.apache.hadoop.fs.FileSystem.Statistics;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Changes the end of a file that has a name, as a mount does. It follows the file when that is renamed. It is for one thread at a time. */
final class Patches {
  private static final Logger LOG = LoggerFactory.getLogger(Patches.class);
  /** While others change the file. */
  private static final int TRIES = 16;

  /** What a change waits for. */
  enum Until {
    /** Other readers see it, and more follows. */
    VISIBLE,
    /** It is where its write type says, and more follows. */
    DURABLE,
    /** The same, and it is the last. */
    CLOSED
  }

  private final Client client;
  private final WritePType type;
  /** The last version that is known. */
  private FileInfo file;
  /** The under file system waits for another version. */
  private boolean unfinished;

  Patches(Client client, FileInfo file, WritePType type) {
    this.client = client;
    this.file = file;
    this.type = type;
  }

  /** Appends bytes to whichever version the file has by now. They may be null. */
  void append(Shipment bytes, Until until) throws IOException {
    if (bytes != null) {
      compact(apply(request().setOpen(until != Until.CLOSED).setUnasked(until == Until.VISIBLE), bytes));
    }
    if (unfinished && (until == Until.CLOSED || until == Until.DURABLE && bytes == null)) {
      finish();
    }
  }

  void truncate(long length) throws IOException {
    apply(request().setCut(length), null);
  }

  private PatchRequest.Builder request() {
    return PatchRequest.newBuilder().setNumber(file.getFileNumber() != 0 ? file.getFileNumber() : file.getFileId()).setBase(file.getRevision());
  }

  /** If the masters need the file's other bytes in the cache, it brings those there first. */
  private PatchedFile apply(PatchRequest.Builder request, Shipment bytes) throws IOException {
    for (int tries = 1; ; tries++) {
      try {
        return send(request, bytes);
      } catch (CallException e) {
        if (!e.is("ENODATA") || tries == TRIES) {
          throw e;
        }
      }
      file = client.namespace.find(file, request.getNumber());
      rewrite(0, request.hasCut() ? Math.min(request.getCut(), file.getLength()) : file.getLength());
    }
  }

  private PatchedFile send(PatchRequest.Builder request, Shipment bytes) throws IOException {
    PatchedFile done = bytes == null ? client.namespace.patch(file, request) : sendWith(request, bytes);
    file = done.getInfo();
    unfinished = done.getUnfinished();
    if (!done.getUnstored().isEmpty()) {
      throw new IOException(done.getUnstored());
    }
    return done;
  }

  private PatchedFile sendWith(PatchRequest.Builder request, Shipment bytes) throws IOException {
    NewBytes.Builder added = NewBytes.newBuilder().setId(bytes.reserved().getFileId()).setSize(bytes.length());
    ByteString content = bytes.content();
    try {
      if (content != null) {
        return client.namespace.patch(file, request.setBytes(added.clone().setContent(content)));
      }
    } catch (CallException e) {
      if (!e.is("E2BIG")) {
        throw e;
      }
    }
    bytes.store();
    return bytes.give(() -> client.namespace.patch(file, request.setBytes(added)));
  }

  /** Keeps the list of the file's pieces short. If that fails, the next writer tries it. */
  private void compact(PatchedFile after) {
    try {
      rewrite(after.getCrowdedFrom(), after.getCrowdedTo());
    } catch (IOException e) {
      LOG.debug("cannot join the pieces of {}", file.getPath(), e);
    }
  }

  /** Writes a range anew, with the bytes that it has. It does nothing if another writer changes them meanwhile. */
  private void rewrite(long from, long to) throws IOException {
    if (from >= to) {
      return;
    }
    Shipment same = new Shipment(client, type);
    try (FileInput in = new FileInput(client, file, new Statistics("gfs"))) {
      byte[] buffer = new byte[(int) Math.min(to - from, Spool.PIECE)];
      for (long at = from; at < to; at += buffer.length) {
        int n = (int) Math.min(to - at, buffer.length);
        in.readFully(at, buffer, 0, n);
        same.write(buffer, 0, n);
      }
      boolean before = unfinished;
      send(request().setSame(true).addWrites(from).addWrites(to).setOpen(true).setUnasked(true), same);
      unfinished |= before;
    } catch (FileNotFoundException e) {
      LOG.debug("{} has another version by now", file.getPath(), e);
    } catch (CallException e) {
      if (!e.is("ESTALE")) {
        throw e;
      }
    } finally {
      same.release();
    }
  }

  /** Has the under file system wait no longer for another version. */
  private void finish() throws IOException {
    try {
      client.namespace.publish(file, PublishRequest.newBuilder().setPath(file.getPath()).setOver(PublishRequest.Over.THIS_FILE)
          .setId(file.getFileId()).setReplaces(file.getFileId()).setLength(file.getLength()));
    } catch (CallException e) {
      if (!e.is("EAGAIN")) { // which says that a later version has taken its place
        throw e;
      }
    }
    unfinished = false;
  }
}
