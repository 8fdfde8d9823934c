package com.qcloud.cos.goosefs.hadoop;

import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.Common.Bits;
import com.qcloud.cos.goosefs.grpc.Common.PMode;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.*;
import goosefs.cluster.v1.FilesOuterClass.FindRequest;
import goosefs.cluster.v1.FilesOuterClass.PatchRequest;
import goosefs.cluster.v1.FilesOuterClass.PatchedFile;
import goosefs.cluster.v1.WritesOuterClass.PublishRequest;
import goosefs.cluster.v1.WritesOuterClass.ReserveRequest;
import goosefs.cluster.v1.WritesOuterClass.ReservedIDs;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** What the leader is asked about paths. A refusal is a {@link CallException}. */
final class Namespace {
  private static final Logger LOG = LoggerFactory.getLogger(Namespace.class);
  /** How long reserved ids are handed out. The masters keep them for longer, for the files to be written. */
  private static final long RESERVED_MS = 3_600_000;

  private final Masters masters;
  private final Settings settings;

  /** Of the masters that answered last. Ids that another cluster has reserved are given up. */
  private volatile String clusterId = "";

  // The monitor guards these.
  private ReservedIDs reserved = ReservedIDs.getDefaultInstance();
  private int used;
  private Deadline reservedKept = new Deadline(0);

  Namespace(Masters masters, Settings settings) {
    this.masters = masters;
    this.settings = settings;
  }

  /** Null if there is nothing at the path. */
  FileInfo stat(String path) throws IOException {
    return stat(path, freshness(settings.syncIntervalMs));
  }

  /** Has the masters compare the path with its under file system. */
  void refresh(String path) throws IOException {
    stat(path, freshness(0L));
  }

  /**
   * Has the masters look for what another program has written under a name that is about to be taken, and says whether the name is in use.
   * With an age above 0 they do not ask about a directory that the store does not have yet. If the look fails, the change that follows
   * still replaces no unknown version.
   */
  boolean lookAtTarget(String path) throws IOException {
    try {
      return stat(path, freshness(1L)) != null;
    } catch (CallException e) {
      LOG.debug("cannot compare {} with its under file system", path, e);
      return false;
    }
  }

  private FileInfo stat(String path, FileSystemMasterCommonPOptions common) throws IOException {
    try {
      FileInfo info = masters.ask(Methods.GET_STATUS,
          GetStatusPRequest.newBuilder().setPath(path).setOptions(GetStatusPOptions.newBuilder().setCommonOptions(common)).build()).getFileInfo();
      clusterId = info.getClusterId();
      return info;
    } catch (CallException e) {
      if (e.is("ENOENT", "ENOTDIR")) {
        return null;
      }
      throw e;
    }
  }

  /** The children of a directory at one instant. A file lists itself. */
  List<FileInfo> list(String path) throws IOException {
    ListStatusPOptions.Builder options = ListStatusPOptions.newBuilder().setCommonOptions(freshness(settings.syncIntervalMs));
    ListStatusPRequest request = ListStatusPRequest.newBuilder().setPath(path).setOptions(options).build();
    List<FileInfo> all = new ArrayList<>();
    for (ListStatusPResponse page : masters.askAll(Methods.LIST_STATUS, request, settings.leaderWaitMs)) {
      all.addAll(page.getFileInfosList());
    }
    return all;
  }

  /** The messages of one page of a directory, which comes as soon as the source has sent it. The first page has an empty token. */
  List<ListStatusPResponse> listPage(String path, ByteString token) throws IOException {
    ListStatusPOptions.Builder options = ListStatusPOptions.newBuilder().setCommonOptions(freshness(settings.syncIntervalMs)).setPageToken(token);
    return masters.askAll(Methods.LIST_STATUS, ListStatusPRequest.newBuilder().setPath(path).setOptions(options).build(), settings.leaderWaitMs);
  }

  void mkdirs(String path, int mode) throws IOException {
    WritePType type = isCacheOnly(settings.writeType) ? WritePType.MUST_CACHE : WritePType.CACHE_THROUGH; // a policy may still say not to wait
    masters.ask(Methods.CREATE_DIRECTORY, CreateDirectoryPRequest.newBuilder().setPath(path).setOptions(CreateDirectoryPOptions.newBuilder()
        .setRecursive(true).setAllowExists(true).setMode(mode(mode)).setWriteType(type).setCommonOptions(operation())).build());
  }

  void rename(String from, String to, boolean replace) throws IOException {
    masters.ask(Methods.RENAME, RenamePRequest.newBuilder().setPath(from).setDstPath(to)
        .setOptions(RenamePOptions.newBuilder().setReplace(replace).setCommonOptions(operation())).build());
  }

  void remove(String path, boolean recursive) throws IOException {
    masters.ask(Methods.REMOVE, DeletePRequest.newBuilder().setPath(path)
        .setOptions(DeletePOptions.newBuilder().setRecursive(recursive).setCommonOptions(operation())).build());
  }

  void setAttributes(String path, SetAttributePOptions.Builder options) throws IOException {
    masters.ask(Methods.SET_ATTRIBUTE, SetAttributePRequest.newBuilder().setPath(path).setOptions(options.setCommonOptions(operation())).build());
  }

  /** By path. */
  Map<String, MountPointInfo> mounts() throws IOException {
    return masters.ask(Methods.GET_MOUNT_TABLE, GetMountTablePRequest.getDefaultInstance()).getMountPointsMap();
  }

  /** The id and the block size of a file that is about to be written. */
  synchronized FileInfo reserve() throws IOException {
    if (used == reserved.getIdsCount() || reservedKept.passed() || !reserved.getClusterId().equals(clusterId)) {
      reserved = masters.ask(Methods.RESERVE, ReserveRequest.getDefaultInstance());
      clusterId = reserved.getClusterId();
      used = 0;
      reservedKept = new Deadline(RESERVED_MS);
    }
    return FileInfo.newBuilder().setFileId(reserved.getIds(used++)).setClusterId(reserved.getClusterId()).setBlockSizeBytes(reserved.getBlockSize()).build();
  }

  /** Gives a written file its name. If its write type says so, it returns when the under file system has the file. */
  FileInfo publish(FileInfo written, PublishRequest.Builder request) throws IOException {
    request.setOperation(operationBytes()).setWriteType(settings.writeType.getNumber());
    return masters.askAll(request.getContent().isEmpty() ? Methods.PUBLISH : Methods.PUBLISH_CONTENT, request.build(), Server.pinnedTo(written),
        settings.leaderWaitMs).get(0).getInfo();
  }

  /** Changes a part of a file, of which some version is known. */
  PatchedFile patch(FileInfo known, PatchRequest.Builder request) throws IOException {
    return masters.askAll(Methods.PATCH, request.setOperation(operationBytes()).build(), Server.pinnedTo(known), settings.leaderWaitMs).get(0);
  }

  /** The version that a file has now, wherever it is. */
  FileInfo find(FileInfo known, long number) throws IOException {
    return masters.askAll(Methods.FIND, FindRequest.newBuilder().setNumber(number).build(), Server.pinnedTo(known), settings.leaderWaitMs).get(0).getInfo();
  }

  void checkWritable(String path) throws IOException {
    masters.ask(Methods.CHECK_ACCESS, CheckAccessPRequest.newBuilder().setPath(path).setOptions(CheckAccessPOptions.newBuilder().setBits(Bits.WRITE)).build());
  }

  /** Has the workers drop blocks of a file that will not be published. It does not wait for a leader. */
  void discard(FileInfo written, Iterable<Long> blocks) throws IOException {
    masters.askAll(Methods.REMOVE_BLOCKS, RemoveBlocksPRequest.newBuilder().addAllBlockIds(blocks).build(), Server.pinnedTo(written), 0);
  }

  /** That of new files in a directory. */
  WritePType writeTypeIn(FileInfo directory) {
    String policy = directory.getXattrOrDefault("innerWriteType", ByteString.EMPTY).toStringUtf8();
    for (WritePType type : WritePType.values()) {
      if (type.name().equals(policy)) {
        return type;
      }
    }
    return settings.writeType;
  }

  static boolean isCacheOnly(WritePType type) {
    return type == WritePType.MUST_CACHE || type == WritePType.TRY_CACHE || type == WritePType.NONE;
  }

  static PMode mode(int bits) {
    return PMode.newBuilder().setOwnerBits(Bits.forNumber((bits >> 6 & 7) + 1)).setGroupBits(Bits.forNumber((bits >> 3 & 7) + 1))
        .setOtherBits(Bits.forNumber((bits & 7) + 1)).setSpecialBits(bits >> 9 & 7).build();
  }

  /** The inverse of {@link #mode}. */
  static int bits(PMode mode) {
    return mode.getSpecialBits() << 9 | (mode.getOwnerBits().getNumber() - 1) << 6 | (mode.getGroupBits().getNumber() - 1) << 3
        | (mode.getOtherBits().getNumber() - 1);
  }

  private static ByteString operationBytes() {
    UUID id = UUID.randomUUID();
    return ByteString.copyFrom(ByteBuffer.allocate(16).putLong(id.getMostSignificantBits()).putLong(id.getLeastSignificantBits()).array());
  }

  private static FileSystemMasterCommonPOptions freshness(Long maxAgeMs) {
    FileSystemMasterCommonPOptions.Builder options = FileSystemMasterCommonPOptions.newBuilder();
    return (maxAgeMs == null ? options : options.setSyncIntervalMs(maxAgeMs)).build();
  }

  private static FileSystemMasterCommonPOptions operation() {
    UUID id = UUID.randomUUID();
    return FileSystemMasterCommonPOptions.newBuilder()
        .setOperationId(FsOpPId.newBuilder().setMostSignificantBits(id.getMostSignificantBits()).setLeastSignificantBits(id.getLeastSignificantBits())).build();
  }
}
