package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.block.BlockWorkerOuterClass.*;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import io.grpc.Metadata;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;

/** Brings one block of a spool to as many workers as its write type needs, each on another host. It is for one thread at a time. */
final class BlockUpload {
  /** In the place of what a full worker says, which is for clients that write to the under file system themselves. */
  private static final String NO_ROOM = "its cache has no room, or no disk in service (see goosefs fsadmin doctor); persist or remove files, "
      + "increase its quota, or write smaller files: each file of Hadoop must fit the cache, whatever its write type";

  final long id;
  private final Client client;
  private final Spool spool;
  private final WritePType type;
  private final FileInfo file;
  private final long start;
  private final long end;
  /** The workers that have answered for all of it. */
  private final List<HostAndPort> holders = new ArrayList<>();

  BlockUpload(Client client, Spool spool, WritePType type, FileInfo file, long index, long start, long end) {
    this.client = client;
    this.spool = spool;
    this.type = type;
    this.file = file;
    this.id = Block.id(file.getFileId(), index);
    this.start = start;
    this.end = end;
  }

  /**
   * Makes the copies that are missing. It waits for workers that cannot be reached only while it has fewer than the least, and for full ones
   * once more than that. One of several copies is on this host.
   */
  void store() throws IOException {
    boolean durable = type == WritePType.ASYNC_THROUGH;
    int wanted = durable ? client.settings.durableCopies : 1;
    int least = durable ? client.settings.durableCopiesMin : 1;
    String why = "too few workers are registered";
    for (Deadline deadline = null; ; deadline.pause()) {
      boolean hope = false; // that another round ends otherwise
      boolean full = false;
      List<HostAndPort> ranked = new ArrayList<>(client.workers.live(wanted).keySet());
      Collections.shuffle(ranked, new Random(Long.reverse(id) ^ id));
      for (HostAndPort worker : client.workers.failedLast(wanted > 1 ? client.workers.localFirst(ranked) : ranked)) {
        if (holders.size() >= (client.workers.failedLately(worker) ? least : wanted) || holders.stream().anyMatch(h -> h.getHost().equals(worker.getHost()))) {
          continue;
        }
        try {
          writeTo(worker, deadline != null);
          holders.add(worker);
        } catch (CallException e) {
          if (e.is("EACCES", "ENOKEY", "EINVAL", "ENOENT")) {
            throw e;
          }
          client.workers.checkHistory(file, e);
          client.workers.noteFailure(worker, e);
          hope |= !e.is("ENOSPC");
          full |= e.is("ENOSPC");
          why = worker + ": " + (e.is("ENOSPC") ? NO_ROOM : e.getMessage());
        }
      }
      boolean first = deadline == null;
      if (holders.size() >= (first && full ? wanted : least)) {
        return;
      }
      deadline = first ? new Deadline(client.settings.workerWaitMs) : deadline;
      if (holders.size() < least && (deadline.passed() || !first && !hope && ranked.size() >= least && holders.isEmpty())) {
        String need = least == 1 ? "no worker takes a block" : "a block needs copies on " + least + " hosts (goosefs.user.file.replication.durable)";
        throw new IOException(need + ": " + why);
      }
      client.workers.expire();
    }
  }

  /** Asks the workers that took the block for it, and says whether one has lost it. */
  boolean forgetLostCopies() throws IOException {
    int had = holders.size();
    for (HostAndPort worker : new ArrayList<>(holders)) {
      if (!isAt(worker)) {
        holders.remove(worker);
      }
    }
    return holders.size() < had;
  }

  private boolean isAt(HostAndPort worker) throws IOException {
    try {
      CheckBlocksRequest request = CheckBlocksRequest.newBuilder().addBlockIds(id).build();
      return client.workers.at(worker).ask(Methods.CHECK_BLOCKS, request, Server.pinnedTo(file), client.settings.silenceMs)
          .getBlockCachedBytesOrDefault(id, 0) == end - start;
    } catch (CallException e) {
      client.workers.noteFailure(worker, e);
      return false;
    }
  }

  /** With patience, a full worker waits while the under file systems make room. That is for when no worker has taken the block at once. */
  private void writeTo(HostAndPort worker, boolean patience) throws IOException {
    for (Deadline pauses = new Deadline(0); ; pauses.pause()) {
      try {
        stream(client.workers.at(worker), patience);
        return;
      } catch (CallException e) {
        if (e.is("EEXIST") && isAt(worker)) {
          return; // an earlier try, whose answer was lost
        }
        if (!e.is(CallException.LIMITED)) {
          throw e;
        }
      }
    }
  }

  private void stream(Server worker, boolean waitForRoom) throws IOException {
    Metadata headers = Server.pinnedTo(file);
    if (Namespace.isCacheOnly(type)) {
      headers.put(Server.header("goosefs-cache-only"), "1"); // it may stay in memory
    }
    if (!holders.isEmpty()) {
      headers.put(Server.header("goosefs-spare-copy"), "1"); // it is evicted first once the file is stored
    }
    if (waitForRoom) {
      headers.put(Server.header("goosefs-wait-for-room"), "1");
    }
    long patienceMs = Math.max(client.settings.silenceMs, client.settings.leaderWaitMs); // the worker asks the leader first, and syncs last
    WriteRequestCommand.Builder command = WriteRequestCommand.newBuilder().setType(RequestType.GOOSEFS_BLOCK).setId(id).setSpaceToReserve(end - start);
    try (Call<WriteRequest, WriteResponse> call = worker.call(Methods.WRITE_BLOCK, WriteRequest.newBuilder().setCommand(command).build(), headers)) {
      for (long at = start; at < end; ) {
        ByteString piece = spool.read(at, end);
        call.send(WriteRequest.newBuilder().setChunk(Chunk.newBuilder().setData(piece)).build(), patienceMs);
        at += piece.size();
      }
      call.finish().next(patienceMs); // the end of the call says that the block is committed
    }
  }
}
