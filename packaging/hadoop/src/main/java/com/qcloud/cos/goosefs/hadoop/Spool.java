package com.qcloud.cos.goosefs.hadoop;

import static java.nio.file.StandardOpenOption.DELETE_ON_CLOSE;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnsafeByteOperations;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.zip.CRC32;

/**
 * All bytes of a file until it is published, so that what a dead worker had can be written again. Whole pieces are in a temporary file
 * without a name, each with a checksum. The rest is in memory. One thread writes while others read.
 */
final class Spool implements AutoCloseable {
  static final int PIECE = 1 << 20;

  private final Path folder;

  // The monitor guards these.
  private FileChannel file;
  private final List<Long> checksums = new ArrayList<>();
  private byte[] tail = new byte[0];
  private int tailLength;

  Spool(Path folder) {
    this.folder = folder;
  }

  synchronized long length() {
    return (long) checksums.size() * PIECE + tailLength;
  }

  synchronized void write(byte[] bytes, int offset, int length) throws IOException {
    while (length > 0) {
      int n = Math.min(length, PIECE - tailLength);
      if (tailLength + n > tail.length) {
        tail = Arrays.copyOf(tail, Math.min(PIECE, 2 * (tailLength + n)));
      }
      System.arraycopy(bytes, offset, tail, tailLength, n);
      tailLength += n;
      offset += n;
      length -= n;
      if (tailLength == PIECE) {
        spill();
      }
    }
  }

  private void spill() throws IOException {
    try {
      if (file == null) {
        file = FileChannel.open(Files.createTempFile(folder, "goosefs-", ".tmp"), READ, WRITE, DELETE_ON_CLOSE);
      }
      for (ByteBuffer rest = ByteBuffer.wrap(tail); rest.hasRemaining(); ) {
        file.write(rest);
      }
    } catch (IOException e) {
      throw new IOException("cannot write a temporary file in " + folder + " (fs.gfs.buffer.dir): " + e, e);
    }
    checksums.add(checksum(tail));
    tailLength = 0;
  }

  /** The bytes between two offsets, as far as they are in one piece. */
  synchronized ByteString read(long from, long to) throws IOException {
    int index = (int) (from / PIECE);
    int offset = (int) (from % PIECE);
    int n = (int) Math.min(to - from, PIECE - offset);
    if (index == checksums.size()) {
      return ByteString.copyFrom(tail, offset, n);
    }
    ByteBuffer piece = ByteBuffer.allocate(PIECE);
    for (int got = 0; piece.hasRemaining() && got >= 0; ) {
      got = file.read(piece, (long) index * PIECE + piece.position());
    }
    if (checksum(piece.array()) != checksums.get(index)) {
      throw new IOException("a temporary file in " + folder + " (fs.gfs.buffer.dir) is damaged");
    }
    return UnsafeByteOperations.unsafeWrap(piece.array(), offset, n);
  }

  private static long checksum(byte[] piece) {
    CRC32 crc = new CRC32();
    crc.update(piece, 0, piece.length);
    return crc.getValue();
  }

  @Override
  public synchronized void close() throws IOException {
    if (file != null) {
      file.close();
    }
  }
}
