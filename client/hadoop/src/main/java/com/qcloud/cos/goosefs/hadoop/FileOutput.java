package com.qcloud.cos.goosefs.hadoop;

import com.google.common.base.Throwables;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import goosefs.cluster.v1.WritesOuterClass.PublishRequest;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.Abortable;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.StreamCapabilities;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Writes a file under a reserved id, and gives it its name when it is closed. Until then nobody sees it, and what has the name stays. After
 * any failure nothing is published.
 */
final class FileOutput extends OutputStream implements Abortable, StreamCapabilities {
  private static final Logger LOG = LoggerFactory.getLogger(FileOutput.class);
  /** A file of up to this length goes to the masters with the call that publishes it. */
  private static final int MAX_CONTENT = 64 << 10;
  private static final int PUBLISH_TRIES = 3;
  /** More than the default of goosefs.master.worker.timeout. */
  private static final long DEAD_WORKER_MS = 6 * 60_000;

  private final Client client;
  private final PublishRequest.Builder publication;
  private final WritePType type;
  private final Spool spool;

  // The monitor guards these.
  private FileInfo reserved;
  private final List<BlockUpload> blocks = new ArrayList<>();
  /** Of the last of the blocks. */
  private Future<?> uploading = CompletableFuture.completedFuture(null);
  private IOException failure;
  private boolean looked;
  private boolean closed;

  /** The publication has the path, the mode, and what may be replaced. */
  FileOutput(Client client, PublishRequest.Builder publication, WritePType type) throws IOException {
    this.client = client;
    this.publication = publication;
    this.type = type;
    reserved = client.namespace.reserve();
    spool = new Spool(client.settings.spoolFolder);
  }

  @Override
  public void write(int b) throws IOException {
    write(new byte[] {(byte) b}, 0, 1);
  }

  @Override
  public synchronized void write(byte[] bytes, int offset, int length) throws IOException {
    if (offset < 0 || length < 0 || length > bytes.length - offset) {
      throw new IndexOutOfBoundsException(length + " bytes at " + offset + " of " + bytes.length);
    }
    checkNotFailed();
    if (closed) {
      throw new IOException(publication.getPath() + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
    }
    try {
      spool.write(bytes, offset, length);
      while (spool.length() - uploaded() >= reserved.getBlockSizeBytes()) {
        awaitUpload();
        BlockUpload block = nextBlock();
        uploading = client.uploaders.submit(() -> {
          block.store();
          return null;
        });
      }
    } catch (IOException | RuntimeException | Error e) {
      throw fail(e);
    }
  }

  /** The length of the blocks that were begun. */
  private long uploaded() {
    return blocks.size() * reserved.getBlockSizeBytes();
  }

  private BlockUpload nextBlock() {
    long end = Math.min(spool.length(), uploaded() + reserved.getBlockSizeBytes());
    BlockUpload block = new BlockUpload(client, spool, type, reserved, blocks.size(), uploaded(), end);
    blocks.add(block);
    return block;
  }

  private void awaitUpload() throws IOException {
    try {
      uploading.get();
    } catch (InterruptedException e) {
      throw Deadline.interrupted();
    } catch (ExecutionException e) {
      Throwables.throwIfInstanceOf(e.getCause(), IOException.class);
      throw new IOException(e.getCause());
    }
  }

  /** Returns when the file has its name and is where its write type says. */
  @Override
  public synchronized void close() throws IOException {
    checkNotFailed();
    if (closed) {
      return;
    }
    try {
      long length = spool.length();
      publication.setLength(length).setId(length == 0 ? 0 : reserved.getFileId());
      if (!publishWithContent(length)) {
        storeBlocks(length);
        lookAtTarget();
        publishBlocks(length);
      }
    } catch (IOException | RuntimeException | Error e) {
      throw fail(e);
    }
    release();
  }

  /** The publication then replaces what another program has written, or is refused for it. Unseen, that would be a conflict. */
  private void lookAtTarget() throws IOException {
    if (!looked && !Namespace.isCacheOnly(type)) {
      looked = true;
      client.namespace.lookAtTarget(publication.getPath());
    }
  }

  /** False if the bytes have to go to workers. */
  private boolean publishWithContent(long length) throws IOException {
    boolean needsCopies = type == WritePType.ASYNC_THROUGH && client.settings.durableCopiesMin > 1;
    if (length == 0 || length > MAX_CONTENT || !blocks.isEmpty() || needsCopies || Namespace.isCacheOnly(type)) {
      return false;
    }
    lookAtTarget();
    try {
      client.namespace.publish(reserved, publication.clone().setContent(spool.read(0, length)));
      return true;
    } catch (CallException e) {
      if (e.is("ENOTSUP")) {
        return false;
      }
      throw e;
    }
  }

  private void storeBlocks(long length) throws IOException {
    awaitUpload();
    int earlier = blocks.size();
    while (length > uploaded()) {
      nextBlock().store();
    }
    for (BlockUpload block : blocks.subList(0, earlier)) {
      if (block.forgetLostCopies()) { // the masters may not know yet that a worker has died
        block.store();
      }
    }
  }

  /**
   * A worker may die after the file has its name, and before the under file system has it. The leader is then asked again: about the same
   * version if its blocks are back, and otherwise about a new one that replaces just that version. That one has its turn when
   * the worker is back, or counts as lost.
   */
  private void publishBlocks(long length) throws IOException {
    CallException first = null;
    List<BlockUpload> sent = new ArrayList<>(blocks);
    Deadline deadline = null; // from the death of a worker on
    for (int tries = 1; ; tries++) {
      try {
        publish();
        return;
      } catch (CallException e) {
        first = first != null ? first : e;
        if (!e.is("EIO") || length == 0 || (deadline == null ? tries == PUBLISH_TRIES : deadline.passed())) {
          throw first;
        }
      }
      publication.setOver(PublishRequest.Over.THIS_FILE).setReplaces(reserved.getFileId());
      if (!areHeld(sent)) {
        deadline = deadline != null ? deadline : new Deadline(DEAD_WORKER_MS);
        // It stays with its cluster: the version that it replaces is an id of that.
        reserved = client.namespace.reserve().toBuilder().setClusterId(reserved.getClusterId()).build();
        publication.setId(reserved.getFileId());
        storeBlocks(length);
        sent = new ArrayList<>(blocks);
      } else if (deadline != null) {
        deadline.pause();
      }
    }
  }

  private static boolean areHeld(List<BlockUpload> blocks) throws IOException {
    for (BlockUpload block : blocks) {
      if (block.forgetLostCopies()) {
        return false;
      }
    }
    return true;
  }

  /** Afterwards the blocks are the file's, and nothing may discard them. Only a refusal says that the file has not got its name. */
  private void publish() throws IOException {
    List<BlockUpload> sent = new ArrayList<>(blocks);
    blocks.clear();
    try {
      client.namespace.publish(reserved, publication);
    } catch (CallException e) {
      if (e.is("EEXIST", "EISDIR", "ENOENT", "ENOTDIR", "EACCES", "EROFS", "EDQUOT")) {
        blocks.addAll(sent);
      }
      throw e;
    }
  }

  /** Ends the stream without a file. */
  @Override
  public synchronized AbortableResult abort() {
    boolean wasClosed = closed;
    if (!wasClosed) {
      discard();
    }
    return new AbortableResult() {
      @Override
      public boolean alreadyClosed() {
        return wasClosed;
      }

      @Override
      public IOException anyCleanupException() {
        return null;
      }
    };
  }

  private IOException fail(Throwable cause) {
    if (cause instanceof CallException) {
      failure = ((CallException) cause).forHadoop(publication.getPath());
    } else if (cause instanceof InterruptedIOException) {
      failure = (IOException) cause;
    } else {
      failure = new IOException("cannot write " + publication.getPath() + ": " + cause.getMessage(), cause);
    }
    discard();
    return failure;
  }

  /** The exception is a new one, since try-with-resources adds that of close to that of write. */
  private void checkNotFailed() throws IOException {
    if (failure != null) {
      throw new IOException(failure.getMessage(), failure);
    }
  }

  private void discard() {
    uploading.cancel(true);
    release();
    try {
      if (!blocks.isEmpty()) {
        client.namespace.discard(reserved, blocks.stream().map(b -> b.id).collect(Collectors.toList()));
      }
    } catch (IOException e) {
      LOG.debug("the blocks that were written for {} stay until their id expires", publication.getPath(), e);
    }
  }

  private void release() {
    closed = true;
    try {
      spool.close();
    } catch (IOException e) {
      LOG.debug("cannot close the temporary file of {}", publication.getPath(), e);
    }
  }

  /** Neither hflush nor hsync: bytes count from close on. */
  @Override
  public boolean hasCapability(String capability) {
    return ABORTABLE_STREAM.equalsIgnoreCase(capability);
  }
}
