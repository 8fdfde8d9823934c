package com.qcloud.cos.goosefs.hadoop;

import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.UnaryOperator;

/** One gRPC call with blocking methods, for one thread at a time. Closing it cancels what is left of it. */
final class Call<Q, A> implements AutoCloseable {
  private final ClientCall<Q, A> call;

  // The monitor guards these. gRPC is never called with it, but for isReady, which takes no lock that a listener runs under.
  private final Queue<A> received = new ArrayDeque<>();
  private boolean ended;
  private CallException failure;

  /** Starts the call. A failure passes through explain, on a thread of the transport. */
  Call(ClientCall<Q, A> call, Metadata headers, UnaryOperator<CallException> explain) {
    this.call = call;
    call.start(new ClientCall.Listener<A>() {
      @Override
      public void onMessage(A message) {
        signal(() -> received.add(message));
      }

      @Override
      public void onReady() {
        signal(() -> {});
      }

      @Override
      public void onClose(Status status, Metadata trailers) {
        CallException why = status.isOk() ? null : explain.apply(CallException.of(status, trailers));
        signal(() -> {
          ended = true;
          failure = why;
        });
      }
    }, headers);
    call.request(2);
  }

  private synchronized void signal(Runnable change) {
    change.run();
    notifyAll();
  }

  /** Sends a first message, without a wait. */
  Call<Q, A> begin(Q message) {
    call.sendMessage(message);
    return this;
  }

  /** Sends a message once the server has taken the earlier ones. */
  void send(Q message, long patienceMs) throws IOException {
    if (!await(() -> ended || call.isReady(), patienceMs)) {
      throw silent(patienceMs);
    }
    synchronized (this) {
      if (ended) {
        throw failure != null ? failure : CallException.unreached("the server ended the call early", null);
      }
    }
    call.sendMessage(message);
  }

  /** Says that no more messages follow. */
  Call<Q, A> finish() {
    call.halfClose();
    return this;
  }

  /** Waits until {@link #next} would not, and says whether that is so. */
  boolean awaitNext(long ms) throws InterruptedIOException {
    return await(() -> ended || !received.isEmpty(), ms);
  }

  /** The next message, or null after the last. */
  A next(long patienceMs) throws IOException {
    if (!awaitNext(patienceMs)) {
      throw silent(patienceMs);
    }
    A message;
    synchronized (this) {
      message = received.poll();
      if (message == null && failure != null) {
        throw failure;
      }
    }
    if (message != null) {
      call.request(1);
    }
    return message;
  }

  /** The next message, which has to come. */
  A answer(long patienceMs) throws IOException {
    A message = next(patienceMs);
    if (message == null) {
      throw CallException.unreached("the server ended the call without an answer", null);
    }
    return message;
  }

  synchronized boolean ended() {
    return ended;
  }

  @Override
  public void close() {
    if (!ended()) {
      call.cancel("not needed any more", null);
    }
  }

  private synchronized boolean await(BooleanSupplier condition, long ms) throws InterruptedIOException {
    Deadline deadline = new Deadline(ms);
    while (!condition.getAsBoolean()) {
      if (deadline.passed()) {
        return false;
      }
      try {
        TimeUnit.NANOSECONDS.timedWait(this, deadline.nanosLeft());
      } catch (InterruptedException e) {
        throw Deadline.interrupted();
      }
    }
    return true;
  }

  private static CallException silent(long ms) {
    return CallException.unreached("the server was silent for " + ms + " ms", null);
  }
}
