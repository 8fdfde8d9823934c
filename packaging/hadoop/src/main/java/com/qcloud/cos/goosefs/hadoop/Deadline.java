package com.qcloud.cos.goosefs.hadoop;

import java.io.InterruptedIOException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/** A moment from which something is too late or too old, and the growing pauses of the tries before it. */
final class Deadline {
  private final long end;
  private int pauseMs = 50;

  Deadline(long ms) {
    end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(ms);
  }

  long nanosLeft() {
    return end - System.nanoTime();
  }

  boolean passed() {
    return nanosLeft() <= 0;
  }

  /** Pauses before another try. Not all clients come back at the same moment. */
  void pause() throws InterruptedIOException {
    try {
      Thread.sleep(pauseMs - ThreadLocalRandom.current().nextInt(pauseMs / 2));
    } catch (InterruptedException e) {
      throw interrupted();
    }
    pauseMs = Math.min(2 * pauseMs, 250);
  }

  /** The exception for a wait that was interrupted. The thread stays interrupted. */
  static InterruptedIOException interrupted() {
    Thread.currentThread().interrupt();
    return new InterruptedIOException("interrupted while waiting for goosefs");
  }
}
