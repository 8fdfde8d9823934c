package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.qcloud.cos.goosefs.grpc.block.BlockWorkerOuterClass.OpenLocalBlockRequest;
import com.qcloud.cos.goosefs.grpc.block.BlockWorkerOuterClass.OpenLocalBlockResponse;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.attribute.FileTime;
import java.util.Map;
import org.slf4j.LoggerFactory;

/**
 * A block in the cache file of a worker on this host. Several threads may read it.
 *
 * <p>The worker keeps the bytes in place while the call lasts. If it dies, the next process may punch holes into the file before this one
 * has noticed. So bytes count only if the file still has the status that the worker told, after they were read.
 */
final class LocalBlock implements AutoCloseable {
  /** Java reads into the heap through a native buffer of the same size, and keeps that for each thread. */
  private static final int PIECE = 256 << 10;

  private final Block block;
  private final Call<?, ?> lease;
  private final OpenLocalBlockResponse told;
  private final Path path;
  private final FileChannel file;

  private LocalBlock(Block block, Call<?, ?> lease, OpenLocalBlockResponse told) throws IOException {
    this.block = block;
    this.lease = lease;
    this.told = told;
    path = Paths.get(told.getPath());
    if (told.getBlockSize() != block.end - block.start) {
      throw new IOException("the worker has a block of another length");
    }
    if (!isSameFile(status())) {
      throw new IOException(path + " is another file here than for the worker");
    }
    file = FileChannel.open(path);
  }

  /** Null if no worker on this host has all of the block, or this process may not read its files. */
  static LocalBlock open(Client client, Block block) throws IOException {
    LocalBlock idle = client.idleBlocks.take(block.id);
    if (idle != null && idle.block.file.getClusterId().equals(block.file.getClusterId())) {
      return idle;
    }
    if (idle != null) {
      idle.close();
    }
    for (HostAndPort worker : block.holders) {
      if (!client.workers.mayReadDisk(worker)) {
        continue;
      }
      OpenLocalBlockRequest.Builder request = OpenLocalBlockRequest.newBuilder().setBlockId(block.id).setAnyPlace(true);
      if (block.file.hasCapability()) {
        request.setCapability(block.file.getCapability());
      }
      Call<?, OpenLocalBlockResponse> lease = null;
      try {
        lease = client.workers.at(worker).call(Methods.OPEN_LOCAL_BLOCK, request.build(), Server.pinnedTo(block.file));
        return new LocalBlock(block, lease, lease.answer(client.settings.silenceMs));
      } catch (IOException e) {
        if (lease != null) {
          lease.close();
        }
        if (Thread.currentThread().isInterrupted()) {
          throw Deadline.interrupted();
        } else if (e instanceof CallException) {
          client.workers.noteFailure(worker, (CallException) e);
        } else {
          client.workers.noteUnreadable(worker, e);
        }
      }
    }
    return null;
  }

  /** Fills the buffer from a position of the whole file. If it returns false, the buffer's position is as before, and the block is of no more use. */
  boolean read(long position, ByteBuffer to) {
    ByteBuffer piece = to.duplicate();
    long at = told.getOffset() + position - block.start;
    try {
      while (piece.position() < to.limit()) {
        piece.limit(piece.position() + Math.min(to.limit() - piece.position(), to.isDirect() ? Integer.MAX_VALUE : PIECE));
        int n = file.read(piece, at);
        if (n < 0) {
          return false;
        }
        at += n;
      }
    } catch (IOException e) {
      return false; // a worker's stream has the bytes, or the real cause
    }
    if (!isIntact()) {
      return false;
    }
    to.position(to.limit());
    return true;
  }

  /** Says whether all that was read so far are the block's bytes. */
  boolean isIntact() {
    try {
      Map<String, Object> now = status();
      return file.isOpen() && !lease.ended() && isSameFile(now) && isUnchanged(now);
    } catch (IOException e) {
      return false; // the worker has dropped the file
    }
  }

  private Map<String, Object> status() throws IOException {
    return Files.readAttributes(path, "unix:dev,ino,ctime");
  }

  private boolean isSameFile(Map<String, Object> status) {
    return status.get("dev").equals(told.getDevice()) && status.get("ino").equals(told.getInode());
  }

  private boolean isUnchanged(Map<String, Object> status) {
    long ms = ((FileTime) status.get("ctime")).toMillis();
    return ms == told.getChangeTimeMs() || ms == told.getChangeTimeMs() / 1000 * 1000; // Java 8 may have only seconds
  }

  @Override
  public void close() {
    lease.close();
    try {
      file.close();
    } catch (IOException e) {
      LoggerFactory.getLogger(LocalBlock.class).debug("cannot close {}", path, e); // it was only read
    }
  }
}
