package com.qcloud.cos.goosefs.hadoop;

import com.google.common.base.Throwables;
import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** New bytes under one reserved id, on their way to workers. No file has them until the masters are told. It is for one thread at a time. */
final class Shipment {
  private static final Logger LOG = LoggerFactory.getLogger(Shipment.class);
  /** Up to so many bytes go to the masters with the call that tells of them. */
  private static final int MAX_CONTENT = 64 << 10;

  private final Client client;
  private final WritePType type;
  private final Spool spool;
  private final List<BlockUpload> blocks = new ArrayList<>();
  private FileInfo reserved;
  /** Of the last of the blocks. */
  private Future<?> uploading = CompletableFuture.completedFuture(null);
  private boolean given;

  Shipment(Client client, WritePType type) throws IOException {
    this.client = client;
    this.type = type;
    reserved = client.namespace.reserve();
    spool = new Spool(client.settings.spoolFolder);
  }

  /** The id, its cluster, and the block size. */
  FileInfo reserved() {
    return reserved;
  }

  long length() {
    return spool.length();
  }

  void write(byte[] bytes, int offset, int length) throws IOException {
    spool.write(bytes, offset, length);
    while (spool.length() - uploaded() >= reserved.getBlockSizeBytes()) {
      awaitUpload();
      BlockUpload block = nextBlock();
      uploading = client.uploaders.submit(() -> {
        block.store();
        return null;
      });
    }
  }

  /** All bytes, if they are worth sending with the call; otherwise null. The masters may still refuse them. */
  ByteString content() throws IOException {
    boolean needsCopies = type == WritePType.ASYNC_THROUGH && client.settings.durableCopiesMin > 1;
    long length = length();
    return length == 0 || length > MAX_CONTENT || !blocks.isEmpty() || needsCopies || Namespace.isCacheOnly(type) ? null : spool.read(0, length);
  }

  /** Returns when workers have all bytes. */
  void store() throws IOException {
    awaitUpload();
    int earlier = blocks.size();
    while (length() > uploaded()) {
      nextBlock().store();
    }
    for (BlockUpload block : blocks.subList(0, earlier)) {
      if (block.forgetLostCopies()) { // the masters may not know yet that a worker has died
        block.store();
      }
    }
  }

  /** Whether the workers still have what they took. */
  boolean isHeld() throws IOException {
    for (BlockUpload block : blocks) {
      if (block.forgetLostCopies()) {
        return false;
      }
    }
    return true;
  }

  /** Stores all bytes again, under another id. That stays with its cluster: the version that it replaces is an id of that. */
  void storeAnew() throws IOException {
    reserved = client.namespace.reserve().toBuilder().setClusterId(reserved.getClusterId()).build();
    blocks.clear();
    given = false;
    store();
  }

  /** A call to the masters. */
  interface Telling<T> {
    T run() throws IOException;
  }

  /** Tells the masters of the bytes. Afterwards nothing may discard them. Only a refusal says that no file has them. */
  <T> T give(Telling<T> call) throws IOException {
    boolean before = given;
    given = true;
    try {
      return call.run();
    } catch (CallException e) {
      given = before || !e.is("EEXIST", "EISDIR", "ENOENT", "ENOTDIR", "EACCES", "EROFS", "EDQUOT", "EIDRM", "ENODATA", "ENOTSUP", "E2BIG");
      throw e;
    }
  }

  /** Frees the temporary file, and the blocks unless a file may have them. */
  void release() {
    uploading.cancel(true);
    try {
      spool.close();
    } catch (IOException e) {
      LOG.debug("cannot close a temporary file", e);
    }
    try {
      if (!given && !blocks.isEmpty()) {
        client.namespace.discard(reserved, blocks.stream().map(b -> b.id).collect(Collectors.toList()));
      }
    } catch (IOException e) {
      LOG.debug("the blocks of {} stay until that id expires", reserved.getFileId(), e);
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
}
