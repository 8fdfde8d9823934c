package com.qcloud.cos.goosefs.hadoop;

import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.SetAttributePOptions;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import com.qcloud.cos.goosefs.hadoop.Patches.Until;
import goosefs.cluster.v1.WritesOuterClass.PublishRequest;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import org.apache.hadoop.fs.Abortable;
import org.apache.hadoop.fs.FSExceptionMessages;
import org.apache.hadoop.fs.StreamCapabilities;
import org.apache.hadoop.fs.Syncable;

/**
 * Writes a file. A new one gets its name at the first hflush or hsync, or else at close. Bytes after that are appended to it. After any
 * failure nothing more is published.
 */
final class FileOutput extends OutputStream implements Abortable, StreamCapabilities, Syncable {
  private final Client client;
  private final String path;
  private final WritePType type;

  // The monitor guards these. One of the first two is null.
  private Publication publication;
  private Patches patches;
  /** What is not published; null if there is nothing. */
  private Shipment bytes;
  private IOException failure;
  private boolean closed;

  private FileOutput(Client client, String path, WritePType type) {
    this.client = client;
    this.path = path;
    this.type = type;
  }

  /** The request has the path, the mode, and what may be replaced. */
  static FileOutput create(Client client, PublishRequest.Builder request, WritePType type) throws IOException {
    FileOutput out = new FileOutput(client, request.getPath(), type);
    out.publication = new Publication(client, request, type);
    out.bytes = new Shipment(client, type);
    client.unnamed.put(out.path, out);
    return out;
  }

  static FileOutput append(Client client, FileInfo file, WritePType type) {
    FileOutput out = new FileOutput(client, file.getPath(), type);
    out.patches = new Patches(client, file, type);
    return out;
  }

  /** Keeps attributes for the moment when the file gets its name. False if that has passed. */
  synchronized boolean setAttributes(SetAttributePOptions attributes) {
    if (publication == null || closed) {
      return false;
    }
    publication.setAttributes(attributes);
    return true;
  }

  @Override
  public void write(int b) throws IOException {
    write(new byte[] {(byte) b}, 0, 1);
  }

  @Override
  public synchronized void write(byte[] from, int offset, int length) throws IOException {
    if (offset < 0 || length < 0 || length > from.length - offset) {
      throw new IndexOutOfBoundsException(length + " bytes at " + offset + " of " + from.length);
    }
    checkOpen();
    if (length == 0) {
      return;
    }
    try {
      bytes = bytes != null ? bytes : new Shipment(client, type);
      bytes.write(from, offset, length);
    } catch (IOException | RuntimeException | Error e) {
      throw fail(e);
    }
  }

  /** Returns when other readers see all that was written. */
  @Override
  public synchronized void hflush() throws IOException {
    checkOpen();
    publish(Until.VISIBLE);
  }

  /** Returns when all that was written is where its write type says. */
  @Override
  public synchronized void hsync() throws IOException {
    checkOpen();
    publish(Until.DURABLE);
  }

  /** Returns when the file has its name and is where its write type says. */
  @Override
  public synchronized void close() throws IOException {
    checkNotFailed();
    if (!closed) {
      publish(Until.CLOSED);
      end();
    }
  }

  private void publish(Until until) throws IOException {
    try {
      if (publication == null) {
        patches.append(bytes, until);
      } else {
        patches = new Patches(client, publication.publish(bytes), type);
        publication = null;
        client.unnamed.remove(path, this);
      }
    } catch (IOException | RuntimeException | Error e) {
      throw fail(e);
    }
    releaseBytes();
  }

  /** Ends the stream, and drops what is not published. */
  @Override
  public synchronized AbortableResult abort() {
    boolean wasClosed = closed;
    end();
    return new AbortableResult() {
      @Override
      public boolean alreadyClosed() {
        return wasClosed;
      }

      @Override
      public IOException anyCleanupException() {
        return null;
      }
    };
  }

  private IOException fail(Throwable cause) {
    if (cause instanceof CallException) {
      failure = ((CallException) cause).forHadoop(path);
    } else if (cause instanceof InterruptedIOException) {
      failure = (IOException) cause;
    } else {
      failure = new IOException("cannot write " + path + ": " + cause.getMessage(), cause);
    }
    end();
    return failure;
  }

  private void checkOpen() throws IOException {
    checkNotFailed();
    if (closed) {
      throw new IOException(path + ": " + FSExceptionMessages.STREAM_IS_CLOSED);
    }
  }

  /** The exception is a new one, since try-with-resources adds that of close to that of write. */
  private void checkNotFailed() throws IOException {
    if (failure != null) {
      throw new IOException(failure.getMessage(), failure);
    }
  }

  private void end() {
    closed = true;
    client.unnamed.remove(path, this);
    releaseBytes();
  }

  private void releaseBytes() {
    if (bytes != null) {
      bytes.release();
      bytes = null;
    }
  }

  @Override
  public boolean hasCapability(String capability) {
    return ABORTABLE_STREAM.equalsIgnoreCase(capability) || HSYNC.equalsIgnoreCase(capability) || "hflush".equalsIgnoreCase(capability);
  }
}
