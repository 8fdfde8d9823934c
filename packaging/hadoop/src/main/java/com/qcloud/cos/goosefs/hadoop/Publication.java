package com.qcloud.cos.goosefs.hadoop;

import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.SetAttributePOptions;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import goosefs.cluster.v1.WritesOuterClass.PublishRequest;
import java.io.IOException;

/** Gives a new file its name, in one step. Until then nobody sees it, and what has the name stays. It is for one thread at a time. */
final class Publication {
  private static final int TRIES = 3;
  /** More than the default of goosefs.master.worker.timeout. */
  private static final long DEAD_WORKER_MS = 6 * 60_000;

  private final Client client;
  private final PublishRequest.Builder request;
  private final WritePType type;
  private final SetAttributePOptions.Builder attributes = SetAttributePOptions.newBuilder();
  private boolean looked;

  /** The request has the path, the mode, and what may be replaced. */
  Publication(Client client, PublishRequest.Builder request, WritePType type) {
    this.client = client;
    this.request = request;
    this.type = type;
  }

  /** Notes attributes that the file is to have. A new file never has a wider mode than this; one that it replaces keeps its own until then. */
  void setAttributes(SetAttributePOptions more) {
    attributes.mergeFrom(more);
    if (more.hasMode()) {
      attributes.setMode(more.getMode());
      request.setMode(Namespace.bits(more.getMode()));
    }
  }

  /** Returns when the file has its name and is where its write type says. */
  FileInfo publish(Shipment bytes) throws IOException {
    request.setLength(bytes.length()).setId(bytes.length() == 0 ? 0 : bytes.reserved().getFileId());
    FileInfo file = withContent(bytes);
    if (file == null) {
      bytes.store();
      lookAtTarget();
      file = withBlocks(bytes);
    }
    if (attributes.hasMode() && Namespace.bits(attributes.getMode()) == file.getMode()) {
      attributes.clearMode();
    }
    if (attributes.build().getSerializedSize() > 0) {
      client.namespace.setAttributes(file.getPath(), attributes);
    }
    return file;
  }

  /** The publication then replaces what another program has written, or is refused for it. Unseen, that would be a conflict. */
  private void lookAtTarget() throws IOException {
    if (!looked && !Namespace.isCacheOnly(type)) {
      looked = true;
      client.namespace.lookAtTarget(request.getPath());
    }
  }

  /** Null if the bytes have to go to workers. */
  private FileInfo withContent(Shipment bytes) throws IOException {
    ByteString content = bytes.content();
    if (content == null) {
      return null;
    }
    lookAtTarget();
    try {
      return client.namespace.publish(bytes.reserved(), request.clone().setContent(content));
    } catch (CallException e) {
      if (e.is("ENOTSUP")) {
        return null;
      }
      throw e;
    }
  }

  /**
   * A worker may die after the file has its name, and before the under file system has it. The leader is then asked again: about the same
   * version if its blocks are back, and otherwise about a new one that replaces just that version. That one has its turn when
   * the worker is back, or counts as lost.
   */
  private FileInfo withBlocks(Shipment bytes) throws IOException {
    CallException first = null;
    Deadline deadline = null; // from the death of a worker on
    for (int tries = 1; ; tries++) {
      try {
        return bytes.give(() -> client.namespace.publish(bytes.reserved(), request));
      } catch (CallException e) {
        first = first != null ? first : e;
        if (!e.is("EIO") || bytes.length() == 0 || (deadline == null ? tries == TRIES : deadline.passed())) {
          throw first;
        }
      }
      request.setOver(PublishRequest.Over.THIS_FILE).setReplaces(bytes.reserved().getFileId());
      if (!bytes.isHeld()) {
        deadline = deadline != null ? deadline : new Deadline(DEAD_WORKER_MS);
        bytes.storeAnew();
        request.setId(bytes.reserved().getFileId());
      } else if (deadline != null) {
        deadline.pause();
      }
    }
  }
}
