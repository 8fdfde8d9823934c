package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.qcloud.cos.goosefs.grpc.block.BlockWorkerOuterClass.ReadRequest;
import com.qcloud.cos.goosefs.grpc.block.BlockWorkerOuterClass.ReadResponse;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.ReadPType;
import com.qcloud.cos.goosefs.proto.dataserver.Protocol.OpenUfsBlockOptions;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** A range of a block as a worker streams it, for one thread. If the worker fails, another continues at the same byte. */
final class RemoteRange implements AutoCloseable {
  private static final int CHUNK = 1 << 20;
  /** Chunks that a worker fetches from the source ahead of a sequential reader. */
  private static final int PREFETCH = 16;

  private final Client client;
  private final Block block;
  private final boolean sequential;
  /** In the file. */
  final long end;
  private long position;
  private ByteBuffer chunk = ByteBuffer.allocate(0);

  private HostAndPort worker;
  private Call<ReadRequest, ReadResponse> call;

  /** A sequential reader goes on behind the range. */
  RemoteRange(Client client, Block block, long from, long end, boolean sequential) {
    this.client = client;
    this.block = block;
    this.position = from;
    this.end = end;
    this.sequential = sequential;
  }

  long position() {
    return position;
  }

  /** Fills the buffer, which has no more room than the range has bytes left. */
  void read(ByteBuffer to) throws IOException {
    while (to.hasRemaining()) {
      to.put(take(to.remaining()));
    }
  }

  void skipTo(long target) throws IOException {
    while (position < target) {
      take(target - position);
    }
  }

  private ByteBuffer take(long most) throws IOException {
    if (!chunk.hasRemaining()) {
      chunk = receive();
    }
    ByteBuffer part = chunk.slice();
    part.limit((int) Math.min(most, part.remaining()));
    chunk.position(chunk.position() + part.remaining());
    position += part.remaining();
    return part;
  }

  /** The next bytes, from the first worker that gives some. */
  private ByteBuffer receive() throws IOException {
    Set<HostAndPort> asked = new HashSet<>();
    Deadline deadline = null; // from the first failure on
    String why = "no worker is registered; start one: goosefs worker";
    while (true) {
      if (worker == null && (worker = choose(asked)) == null) {
        deadline = deadline != null ? deadline : new Deadline(client.settings.workerWaitMs);
        if (deadline.passed()) {
          throw new IOException("no worker can read " + block.file.getPath() + ": " + why);
        }
        deadline.pause();
        client.workers.expire();
        asked.clear();
        continue;
      }
      try {
        return receiveFromWorker();
      } catch (CallException e) {
        HostAndPort failed = worker;
        close();
        checkWorthRepeating(e);
        if (e.is(CallException.LIMITED)) { // another worker would go to the source
          new Deadline(0).pause();
          continue;
        }
        client.workers.noteFailure(failed, e);
        asked.add(failed);
        why = failed + ": " + e.getMessage();
      }
    }
  }

  private ByteBuffer receiveFromWorker() throws IOException {
    if (call == null) {
      call = client.workers.at(worker).call(Methods.READ_BLOCK, request(), Server.pinnedTo(block.file)).finish();
    }
    ByteBuffer data;
    do { // an empty message says that the worker waits for the source
      data = call.answer(client.settings.silenceMs).getChunk().getData().asReadOnlyByteBuffer();
    } while (!data.hasRemaining());
    return data;
  }

  /** Those that the leader named, a local one first; then any other. Null if all were asked. */
  private HostAndPort choose(Set<HostAndPort> asked) throws IOException {
    List<HostAndPort> order = new ArrayList<>();
    for (HostAndPort named : block.sources) {
      order.add(block.holders.contains(named) && client.workers.isLocal(named) ? 0 : order.size(), named);
    }
    order.addAll(client.workers.live().keySet());
    order.removeAll(asked);
    return order.isEmpty() ? null : client.workers.failedLast(order).get(0);
  }

  /** Fails if the answer is about the file or the request, so that no other worker knows better. */
  private void checkWorthRepeating(CallException e) throws IOException {
    String path = block.file.getPath();
    client.workers.checkHistory(block.file, e);
    if (e.is("ESTALE")) {
      client.namespace.refresh(path); // the next open gets the new version
    }
    if (e.is("ESTALE", "ENOENT")) {
      throw new FileNotFoundException(path + " was replaced or removed, before or after it was opened. Open it again to read what is there now: " + e.getMessage());
    }
    if (e.is("EACCES", "ENOKEY", "EINVAL", "ERANGE", "EIO")) {
      throw e.forHadoop(path);
    }
  }

  private ReadRequest request() {
    ReadRequest.Builder request = ReadRequest.newBuilder()
        .setBlockId(block.id).setOffset(position - block.start).setLength(end - position).setChunkSize(CHUNK);
    if (sequential) {
      request.setPrefetchWindow(PREFETCH);
    } else {
      request.setPositionShort(true);
    }
    if (block.file.hasCapability()) {
      request.setCapability(block.file.getCapability());
    }
    if ((block.file.hasReadPolicy() ? block.file.getReadPolicy() : client.settings.readType) == ReadPType.NO_CACHE) {
      request.setOpenUfsBlockOptions(OpenUfsBlockOptions.newBuilder().setNoCache(true));
    }
    return request.build();
  }

  @Override
  public void close() {
    if (call != null) {
      call.close();
    }
    call = null;
    worker = null;
  }
}
