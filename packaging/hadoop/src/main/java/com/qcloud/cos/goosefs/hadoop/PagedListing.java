package com.qcloud.cos.goosefs.hadoop;

import com.google.protobuf.ByteString;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.NoSuchElementException;
import java.util.Queue;
import java.util.function.Consumer;
import org.apache.hadoop.fs.RemoteIterator;

/** Reads a directory page by page. It holds no call open between two pages, so it need not be read to its end. */
final class PagedListing<T> implements RemoteIterator<T> {
  interface Pages<T> {
    /** Passes on the entries of a page, and returns the token of the next one, or null after the last. */
    ByteString read(ByteString token, Consumer<T> each) throws IOException;
  }

  private final Pages<T> pages;
  private final Queue<T> entries = new ArrayDeque<>();
  private ByteString token;

  /** Reads the first page, so that a missing directory fails at once. */
  PagedListing(Pages<T> pages) throws IOException {
    this.pages = pages;
    token = pages.read(ByteString.EMPTY, entries::add);
  }

  @Override
  public boolean hasNext() throws IOException {
    while (entries.isEmpty() && token != null) {
      token = pages.read(token, entries::add);
    }
    return !entries.isEmpty();
  }

  @Override
  public T next() throws IOException {
    if (!hasNext()) {
      throw new NoSuchElementException("the listing has no more entries");
    }
    return entries.remove();
  }
}
