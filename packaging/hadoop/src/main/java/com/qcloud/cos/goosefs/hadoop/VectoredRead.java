package com.qcloud.cos.goosefs.hadoop;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.IntFunction;
import org.apache.hadoop.fs.ByteBufferPositionedReadable;
import org.apache.hadoop.fs.FileRange;

/** Reads ranges side by side, each into a buffer of its own. They are not merged: a cache needs no long requests. */
final class VectoredRead {
  private VectoredRead() {}

  static void start(ByteBufferPositionedReadable in, long length, List<? extends FileRange> ranges, IntFunction<ByteBuffer> allocate, Executor threads)
      throws EOFException {
    Objects.requireNonNull(allocate, "allocate");
    for (FileRange range : checked(ranges, length)) {
      CompletableFuture<ByteBuffer> result = new CompletableFuture<>();
      range.setData(result);
      ByteBuffer buffer = allocate.apply(range.getLength()); // on the caller's thread: not every allocator is safe for others
      threads.execute(() -> {
        try {
          buffer.limit(buffer.position() + range.getLength());
          in.readFully(range.getOffset(), buffer.duplicate());
          result.complete(buffer);
        } catch (IOException | RuntimeException | Error e) {
          result.completeExceptionally(e);
        }
      });
    }
  }

  private static List<FileRange> checked(List<? extends FileRange> ranges, long length) throws EOFException {
    List<FileRange> sorted = new ArrayList<>(ranges);
    sorted.sort(Comparator.comparingLong(FileRange::getOffset));
    long end = 0;
    for (FileRange range : sorted) {
      if (range.getLength() < 0) {
        throw new IllegalArgumentException("the length is negative in " + range);
      }
      if (range.getOffset() < 0 || range.getOffset() > length - range.getLength()) {
        throw new EOFException(range + " is outside a file of " + length + " bytes");
      }
      if (range.getOffset() < end) {
        throw new IllegalArgumentException(range + " overlaps another range");
      }
      end = range.getOffset() + range.getLength();
    }
    return sorted;
  }
}
