package com.qcloud.cos.goosefs.hadoop;

import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.function.IntFunction;
import org.apache.hadoop.fs.ByteBufferPositionedReadable;
import org.apache.hadoop.fs.ByteBufferReadable;
import org.apache.hadoop.fs.CanUnbuffer;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.FSInputStream;
import org.apache.hadoop.fs.FileRange;
import org.apache.hadoop.fs.FileSystem.Statistics;
import org.apache.hadoop.fs.StreamCapabilities;

/** Reads one version of a file. Positioned and vectored reads run side by side, and leave the stream's position alone. */
final class FileInput extends FSInputStream implements ByteBufferReadable, ByteBufferPositionedReadable, CanUnbuffer, StreamCapabilities {
  /** Shorter reads are served from a buffer of this size. */
  private static final int BUFFER = 16 << 10;
  /** What is asked of a worker after a seek, at least. It grows while the reader goes on in order. */
  private static final long FIRST_RANGE = 64 << 10;
  private static final int LOCAL_BLOCKS = 4;

  private final Client client;
  private final FileInfo file;
  private final Statistics statistics;
  private volatile boolean closed;

  // Lock order: the stream's monitor, then that of localBlocks.

  /** The blocks that were used last, by id. Empty: that one cannot be read from this host's disks. */
  private final Map<Long, Optional<LocalBlock>> localBlocks = new LinkedHashMap<>(8, 0.75f, true);

  // The stream's monitor guards these.
  private long position;
  private Block block;
  private RemoteRange range;
  private long rangeLength;
  /** The bytes of the file from bufferStart on, up to its limit. */
  private ByteBuffer buffer = ByteBuffer.allocate(0);
  private long bufferStart;

  FileInput(Client client, FileInfo file, Statistics statistics) {
    this.client = client;
    this.file = file;
    this.statistics = statistics;
  }

  @Override
  public synchronized int read() throws IOException {
    checkOpen();
    if (position >= file.getLength()) {
      return -1;
    }
    int at = buffered();
    position++;
    statistics.incrementBytesRead(1);
    return buffer.get(at) & 0xff;
  }

  @Override
  public int read(byte[] to, int offset, int length) throws IOException {
    validatePositionedReadArgs(0, to, offset, length);
    return read(ByteBuffer.wrap(to, offset, length));
  }

  @Override
  public synchronized int read(ByteBuffer to) throws IOException {
    checkOpen();
    if (!to.hasRemaining()) {
      return 0;
    }
    if (position >= file.getLength()) {
      return -1;
    }
    int n;
    if (to.remaining() < BUFFER || isBuffered()) {
      int at = buffered();
      n = Math.min(to.remaining(), buffer.limit() - at);
      to.put(buffer.array(), at, n);
    } else {
      n = readInOrder(to);
    }
    position += n;
    statistics.incrementBytesRead(n);
    return n;
  }

  private boolean isBuffered() {
    return bufferStart <= position && position < bufferStart + buffer.limit();
  }

  /** Sees to it that the buffer has the byte at the position, and gives its index. */
  private int buffered() throws IOException {
    if (!isBuffered()) {
      buffer = buffer.capacity() > 0 ? buffer : ByteBuffer.allocate(BUFFER);
      buffer.limit(0); // it stays empty if the read fails
      buffer.limit(readInOrder(ByteBuffer.wrap(buffer.array())));
      bufferStart = position;
    }
    return (int) (position - bufferStart);
  }

  /** Reads at least one byte at the position, and none beyond its block. */
  private int readInOrder(ByteBuffer to) throws IOException {
    if (block == null || !block.has(position)) {
      block = new Block(file, position);
    }
    ByteBuffer part = head(to, block.end - position);
    if (!readLocal(block, position, part)) {
      moveRange(part.remaining());
      part = head(to, range.end - position);
      range.read(part);
    }
    to.position(to.position() + part.position());
    return part.position();
  }

  /** Sees to it that the range goes on at the position. */
  private void moveRange(int wanted) throws IOException {
    if (range != null && range.position() <= position && position < range.end && position - range.position() <= FIRST_RANGE) {
      range.skipTo(position);
      return;
    }
    boolean sequential = range != null && range.position() == position;
    rangeLength = Math.min(block.end - block.start, Math.max(wanted, sequential ? 4 * rangeLength : FIRST_RANGE));
    dropRange();
    range = new RemoteRange(client, block, position, Math.min(block.end, position + rangeLength), sequential);
  }

  private void dropRange() {
    if (range != null) {
      range.close();
    }
    range = null;
  }

  @Override
  public int read(long from, byte[] to, int offset, int length) throws IOException {
    validatePositionedReadArgs(from, to, offset, length);
    return read(from, ByteBuffer.wrap(to, offset, length));
  }

  /** Fills the buffer, as far as the file goes. */
  @Override
  public int read(long from, ByteBuffer to) throws IOException {
    checkOpen();
    if (from < 0) {
      throw new EOFException(FSExceptionMessages.NEGATIVE_SEEK);
    }
    if (to.hasRemaining() && from >= file.getLength()) {
      return -1;
    }
    ByteBuffer all = head(to, Math.max(0, file.getLength() - from));
    while (all.hasRemaining()) {
      long at = from + all.position();
      Block b = new Block(file, at);
      ByteBuffer part = head(all, b.end - at);
      if (!readLocal(b, at, part)) {
        try (RemoteRange exact = new RemoteRange(client, b, at, at + part.remaining(), false)) {
          exact.read(part);
        }
      }
      all.position(all.position() + part.position());
    }
    to.position(to.position() + all.position());
    statistics.incrementBytesRead(all.position());
    return all.position();
  }

  @Override
  public void readFully(long from, ByteBuffer to) throws IOException {
    read(from, to);
    if (to.hasRemaining()) {
      throw new EOFException(FSExceptionMessages.EOF_IN_READ_FULLY + " " + file.getPath());
    }
  }

  /** Hadoop 3.3.5 added this method and its types. Earlier versions never load {@link VectoredRead}. */
  @Override
  public void readVectored(List<? extends FileRange> ranges, IntFunction<ByteBuffer> allocate) throws IOException {
    checkOpen();
    VectoredRead.start(this, file.getLength(), ranges, allocate, client.readers);
  }

  /** A view of at most so many of the bytes that a buffer has room for. */
  private static ByteBuffer head(ByteBuffer of, long most) {
    ByteBuffer view = of.slice();
    view.limit((int) Math.min(view.remaining(), most));
    return view;
  }

  /** Fills the buffer from a worker's disk on this host, if that can be done. */
  private boolean readLocal(Block b, long from, ByteBuffer to) throws IOException {
    LocalBlock local = localBlock(b);
    if (local == null) {
      return false;
    }
    if (local.read(from, to)) {
      return true;
    }
    synchronized (localBlocks) {
      localBlocks.replace(b.id, Optional.of(local), Optional.empty());
      local.close();
    }
    return false;
  }

  /** Another thread may close what this gives. Its reads then fail, and the bytes come by a stream. */
  private LocalBlock localBlock(Block b) throws IOException {
    synchronized (localBlocks) {
      checkOpen();
      Optional<LocalBlock> known = localBlocks.get(b.id);
      if (known == null) {
        dropLocalBlocks(LOCAL_BLOCKS - 1);
        known = Optional.ofNullable(LocalBlock.open(client, b));
        localBlocks.put(b.id, known);
      }
      return known.orElse(null);
    }
  }

  private void dropLocalBlocks(int keep) {
    synchronized (localBlocks) {
      while (localBlocks.size() > keep) {
        long oldest = localBlocks.keySet().iterator().next();
        localBlocks.remove(oldest).ifPresent(local -> client.idleBlocks.put(oldest, local));
      }
    }
  }

  @Override
  public synchronized void seek(long to) throws IOException {
    checkOpen();
    if (to < 0) {
      throw new EOFException(FSExceptionMessages.NEGATIVE_SEEK);
    }
    if (to > file.getLength()) {
      throw new EOFException(FSExceptionMessages.CANNOT_SEEK_PAST_EOF + " " + file.getPath());
    }
    position = to;
  }

  @Override
  public synchronized long skip(long n) throws IOException {
    long skipped = Math.max(0, Math.min(n, file.getLength() - position));
    seek(position + skipped);
    return skipped;
  }

  @Override
  public synchronized long getPos() {
    return position;
  }

  @Override
  public synchronized int available() throws IOException {
    checkOpen();
    return (int) Math.min(Integer.MAX_VALUE, file.getLength() - position);
  }

  @Override
  public boolean seekToNewSource(long target) {
    return false;
  }

  @Override
  public boolean hasCapability(String capability) {
    switch (capability.toLowerCase(Locale.ROOT)) {
      case READBYTEBUFFER: case PREADBYTEBUFFER: case UNBUFFER: case VECTOREDIO: return true;
      default: return false;
    }
  }

  @Override
  public synchronized void unbuffer() {
    buffer = ByteBuffer.allocate(0);
    dropRange();
    dropLocalBlocks(0);
  }

  @Override
  public void close() {
    closed = true;
    unbuffer();
  }

  private void checkOpen() throws IOException {
    if (closed) {
      throw new IOException(file.getPath() + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
    }
  }
}
