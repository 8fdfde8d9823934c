package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.ListStatusPResponse;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.SetAttributePOptions;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import goosefs.cluster.v1.ClusterOuterClass.TierUsage;
import goosefs.cluster.v1.ClusterOuterClass.WorkerStatus;
import goosefs.cluster.v1.WritesOuterClass.PublishRequest;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.EnumSet;
import java.util.List;
import java.util.function.Consumer;
import org.apache.hadoop.HadoopIllegalArgumentException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.CommonPathCapabilities;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FsStatus;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.ParentNotDirectoryException;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.PathIsNotEmptyDirectoryException;
import org.apache.hadoop.fs.RemoteIterator;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.util.Progressable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A cluster's namespace under Hadoop's rules. Where those leave a choice, it does as HDFS does. Subclasses say where a path is. */
public abstract class ClusterFileSystem extends org.apache.hadoop.fs.FileSystem {
  private static final Logger LOG = LoggerFactory.getLogger(ClusterFileSystem.class);

  Client client;
  private boolean sharesClient;
  private URI uri;
  private Path workingDirectory;

  ClusterFileSystem() {}

  /** For a file system that nobody will close. */
  ClusterFileSystem sharingClient() {
    sharesClient = true;
    return this;
  }

  /** The masters that an address names, as host:port,host:port; null for those of the configuration. */
  abstract String mastersOf(URI name);

  /** The path in the namespace of a qualified path. */
  abstract String locate(Path path, boolean toChange) throws IOException;

  /** The qualified paths of the mounts that this file system reaches. */
  abstract List<Path> mountRoots() throws IOException;

  /** A step that may end in a refusal of the masters. */
  private interface Step<T> {
    T run(String at) throws IOException;
  }

  private <T> T read(Path path, Step<T> step) throws IOException {
    statistics.incrementReadOps(1);
    return run(makeQualified(path), false, step);
  }

  private <T> T change(Path path, Step<T> step) throws IOException {
    statistics.incrementWriteOps(1);
    return run(makeQualified(path), true, step);
  }

  private <T> T run(Path path, boolean toChange, Step<T> step) throws IOException {
    try {
      return step.run(locate(path, toChange));
    } catch (CallException e) {
      throw e.forHadoop(path);
    }
  }

  @Override
  public void initialize(URI name, Configuration conf) throws IOException {
    super.initialize(name, conf);
    setConf(conf);
    uri = URI.create(name.getScheme() + "://" + (name.getRawAuthority() == null ? "/" : name.getRawAuthority()));
    Settings settings = new Settings(conf, mastersOf(name));
    client = sharesClient ? Client.shared(settings) : new Client(settings);
    workingDirectory = new Path(uri.getScheme(), uri.getAuthority(), "/");
    workingDirectory = getHomeDirectory();
  }

  @Override
  public URI getUri() {
    return uri;
  }

  /** There are no delegation tokens. */
  @Override
  public String getCanonicalServiceName() {
    return null;
  }

  @Override
  public Path getWorkingDirectory() {
    return workingDirectory;
  }

  @Override
  public void setWorkingDirectory(Path directory) {
    workingDirectory = makeQualified(directory);
  }

  @Override
  public FileStatus getFileStatus(Path path) throws IOException {
    return read(path, at -> status(makeQualified(path), existing(path, at)));
  }

  /** The statuses have their blocks' locations, so that planning a query takes no call for each file. */
  @Override
  public FileStatus[] listStatus(Path path) throws IOException {
    Path directory = makeQualified(path);
    return read(path, at -> {
      List<FileStatus> all = new ArrayList<>();
      try {
        for (FileInfo info : client.namespace.list(at)) {
          all.add(listed(directory, at, info));
        }
      } catch (CallException e) {
        throw e.is("ENOTDIR") ? notFound(path) : e;
      }
      return all.toArray(new FileStatus[0]);
    });
  }

  @Override
  public RemoteIterator<FileStatus> listStatusIterator(Path path) throws IOException {
    return new PagedListing<>((token, each) -> listPage(path, token, each::accept));
  }

  /** Hadoop's listFiles builds on this. */
  @Override
  protected RemoteIterator<LocatedFileStatus> listLocatedStatus(Path path, PathFilter filter) throws IOException {
    return new PagedListing<>((token, each) -> listPage(path, token, status -> {
      if (filter.accept(status.getPath())) {
        each.accept(status);
      }
    }));
  }

  /** See {@link PagedListing.Pages#read}. */
  private ByteString listPage(Path path, ByteString token, Consumer<LocatedFileStatus> each) throws IOException {
    Path directory = makeQualified(path);
    return read(path, at -> {
      ByteString next = null;
      try {
        for (ListStatusPResponse message : client.namespace.listPage(at, token)) {
          message.getFileInfosList().forEach(info -> each.accept(listed(directory, at, info)));
          next = message.hasNextPageToken() ? message.getNextPageToken() : null;
        }
      } catch (CallException e) {
        throw e.is("ENOTDIR") ? notFound(path) : e;
      }
      return next;
    });
  }

  /** An entry of the listing of a path, which the cluster knows as at. A file lists itself. */
  private static LocatedFileStatus listed(Path path, String at, FileInfo info) {
    return status(info.getPath().equals(at) ? path : new Path(path, new Path(null, null, "./" + info.getName())), info);
  }

  private FileInfo existing(Path path, String at) throws IOException {
    FileInfo info = client.namespace.stat(at);
    if (info == null) {
      throw notFound(path);
    }
    return info;
  }

  private FileNotFoundException notFound(Path path) {
    return new FileNotFoundException("No such file or directory: " + makeQualified(path));
  }

  private static LocatedFileStatus status(Path path, FileInfo info) {
    Path target = info.getSymlink().isEmpty() ? null : new Path(null, null, info.getSymlink().startsWith("/") ? info.getSymlink() : "./" + info.getSymlink());
    return new LocatedFileStatus(info.getLength(), info.getFolder(), info.getFolder() ? 0 : 1, info.getBlockSizeBytes(), info.getLastModificationTimeMs(),
        info.getLastAccessTimeMs(), new FsPermission((short) (info.getMode() & 01777)), info.getOwner(), info.getGroup(), target, path,
        FileStatus.NONE, info.getFolder() ? null : locations(info));
  }

  /** For each block the workers that hold it, or the one that will. */
  private static BlockLocation[] locations(FileInfo info) {
    if (info.getLength() > 0 && info.getFileBlockInfosCount() == 0) { // too many to be listed
      return new BlockLocation[] {new BlockLocation(null, null, 0, info.getLength())};
    }
    List<BlockLocation> all = new ArrayList<>();
    for (long at = 0; at < info.getLength(); ) {
      Block block = new Block(info, at);
      List<HostAndPort> workers = block.holders.isEmpty() ? block.sources : block.holders;
      all.add(new BlockLocation(workers.stream().map(HostAndPort::toString).toArray(String[]::new),
          workers.stream().map(HostAndPort::getHost).toArray(String[]::new), at, block.end - at));
      at = block.end;
    }
    return all.toArray(new BlockLocation[0]);
  }

  @Override
  public BlockLocation[] getFileBlockLocations(FileStatus file, long start, long length) throws IOException {
    if (file == null) {
      return null;
    }
    if (start < 0 || length < 0) {
      throw new IllegalArgumentException("Invalid start or len parameter");
    }
    FileStatus located = file instanceof LocatedFileStatus ? file : getFileStatus(file.getPath());
    BlockLocation[] all = ((LocatedFileStatus) located).getBlockLocations();
    return all == null ? new BlockLocation[0]
        : Arrays.stream(all).filter(b -> start < b.getOffset() + b.getLength() && b.getOffset() - start < length).toArray(BlockLocation[]::new);
  }

  @Override
  public FSDataInputStream open(Path path, int bufferSize) throws IOException {
    return read(path, at -> new FSDataInputStream(new FileInput(client, regular(path, at), statistics)));
  }

  /** The complete file at a path. */
  private FileInfo regular(Path path, String at) throws IOException {
    FileInfo info = existing(path, at);
    if (info.getFolder()) {
      throw new FileNotFoundException(makeQualified(path) + " is a directory");
    }
    if (!info.getSymlink().isEmpty()) {
      throw new IOException(makeQualified(path) + " is a symbolic link to " + info.getSymlink() + ": open its target");
    }
    if (!info.getCompleted()) {
      throw new IOException(makeQualified(path) + " is still being written");
    }
    return info;
  }

  /** The masters decide on the block size, and the write type on copies. */
  @Override
  public FSDataOutputStream create(Path path, FsPermission permission, boolean overwrite, int bufferSize, short replication, long blockSize,
      Progressable progress) throws IOException {
    return create(path, permission, overwrite, true);
  }

  @Override
  public FSDataOutputStream create(Path path, FsPermission permission, EnumSet<CreateFlag> flags, int bufferSize, short replication, long blockSize,
      Progressable progress, Options.ChecksumOpt checksum) throws IOException {
    return create(path, permission, flags, true);
  }

  @Override
  public FSDataOutputStream createNonRecursive(Path path, FsPermission permission, EnumSet<CreateFlag> flags, int bufferSize, short replication,
      long blockSize, Progressable progress) throws IOException {
    return create(path, permission, flags, false);
  }

  private FSDataOutputStream create(Path path, FsPermission permission, EnumSet<CreateFlag> flags, boolean makeParents) throws IOException {
    if (flags.contains(CreateFlag.APPEND) && (!flags.contains(CreateFlag.CREATE) || exists(path))) {
      return append(path);
    }
    return create(path, permission, flags.contains(CreateFlag.OVERWRITE), makeParents);
  }

  private static String parentOf(String at) {
    return at.substring(0, Math.max(1, at.lastIndexOf('/')));
  }

  /**
   * The write type of a file in a directory, which is null if it does not exist yet. It refuses a file that no source would store, of which
   * the masters would hear only at its close.
   */
  private WritePType writeTypeOf(Path path, String above, FileInfo directory) throws IOException {
    while (directory == null && !above.equals("/")) {
      above = parentOf(above);
      directory = client.namespace.stat(above);
    }
    if (directory == null) {
      throw notFound(makeQualified(path).getParent());
    }
    WritePType type = client.namespace.writeTypeIn(directory);
    if (directory.getFolder() && directory.getMountId() == 0 && !Namespace.isCacheOnly(type)) {
      throw new AccessControlException(makeQualified(path) + " is outside all sources, so nothing would store it: write into a source, which "
          + "goosefs fs mount lists, or set goosefs.user.file.writetype.default=MUST_CACHE for files that may be lost");
    }
    return type;
  }

  private FSDataOutputStream create(Path path, FsPermission permission, boolean overwrite, boolean makeParents) throws IOException {
    return change(path, at -> {
      FileInfo old = client.namespace.stat(at);
      if (old != null && (old.getFolder() || !overwrite)) {
        throw new FileAlreadyExistsException(makeQualified(path) + (old.getFolder() ? " is a directory" : " already exists"));
      }
      String above = parentOf(at);
      FileInfo parent = client.namespace.stat(above);
      writeTypeOf(path, above, parent); // before any directory is made
      if (parent == null && makeParents) {
        client.namespace.mkdirs(above, mode(FsPermission.getDirDefault()) | 0300);
        parent = client.namespace.stat(above);
      }
      if (parent == null) {
        throw notFound(makeQualified(path).getParent());
      }
      if (!parent.getFolder()) {
        throw new ParentNotDirectoryException(makeQualified(path).getParent() + " is not a directory");
      }
      PublishRequest.Builder publication = PublishRequest.newBuilder().setPath(at)
          .setMode(mode(permission != null ? permission : FsPermission.getFileDefault()))
          .setOver(overwrite ? PublishRequest.Over.ANY_FILE : PublishRequest.Over.NOTHING);
      return new FSDataOutputStream(FileOutput.create(client, publication, client.namespace.writeTypeIn(parent)), statistics);
    });
  }

  private int mode(FsPermission permission) {
    return permission.applyUMask(FsPermission.getUMask(getConf())).toShort() | (permission.getStickyBit() ? 01000 : 0);
  }

  /** The bytes go to the end that the file has when they are published. Other writers are not shut out. */
  @Override
  public FSDataOutputStream append(Path path, int bufferSize, Progressable progress) throws IOException {
    return change(path, at -> {
      FileInfo file = changeable(path, at);
      return new FSDataOutputStream(FileOutput.append(client, file, writeTypeOf(path, at)), statistics, file.getLength());
    });
  }

  /** The file has its new length on return. */
  @Override
  public boolean truncate(Path path, long length) throws IOException {
    return change(path, at -> {
      FileInfo file = changeable(path, at);
      if (length < 0 || length > file.getLength()) {
        throw new HadoopIllegalArgumentException("Cannot truncate " + makeQualified(path) + " of " + file.getLength() + " bytes to " + length);
      }
      if (length < file.getLength()) {
        new Patches(client, file, writeTypeOf(path, at)).truncate(length);
      }
      return true;
    });
  }

  /** The file at a path, as its store has it now, if the user may change its bytes. */
  private FileInfo changeable(Path path, String at) throws IOException {
    client.namespace.lookAtTarget(at);
    FileInfo file = regular(path, at);
    client.namespace.checkWritable(at);
    return file;
  }

  private WritePType writeTypeOf(Path path, String at) throws IOException {
    return writeTypeOf(path, parentOf(at), existing(path, parentOf(at)));
  }

  @Override
  public boolean mkdirs(Path path, FsPermission permission) throws IOException {
    return change(path, at -> {
      FileInfo known = client.namespace.stat(at); // most calls are for directories that exist, and need no entry in the journal
      if (known == null) {
        client.namespace.mkdirs(at, mode(permission != null ? permission : FsPermission.getDirDefault()));
      } else if (!known.getFolder()) {
        throw new FileAlreadyExistsException(makeQualified(path) + " is a file");
      }
      return true;
    });
  }

  /** Moves into the target if that is a directory. False if the source or the new parent is missing, or the name is taken. */
  @Override
  public boolean rename(Path source, Path target) throws IOException {
    return change(source, from -> {
      String to = locate(makeQualified(target), true);
      FileInfo there = client.namespace.stat(to);
      if (there != null && there.getFolder()) {
        to = (to.equals("/") ? "" : to) + from.substring(from.lastIndexOf('/'));
        there = client.namespace.stat(to);
      }
      if (from.equals("/") || to.startsWith(from + "/")) {
        return false;
      }
      if (from.equals(to)) {
        return client.namespace.stat(from) != null;
      }
      if (there == null && client.namespace.lookAtTarget(to)) { // false would not say why, and the caller has seen no such name
        throw new FileAlreadyExistsException("cannot rename " + source + ": " + to + " already exists, written by another program");
      }
      try {
        client.namespace.rename(from, to, false);
        return true;
      } catch (CallException e) {
        if (e.is("ENOENT", "EEXIST", "ENOTDIR")) {
          return false;
        }
        throw e;
      }
    });
  }

  /** The rename of FileContext: to just that name, in one step also if it replaces. */
  @Override
  @SuppressWarnings("deprecation")
  protected void rename(Path source, Path target, Options.Rename... options) throws IOException {
    change(source, from -> {
      String to = locate(makeQualified(target), true);
      if (from.equals(to)) {
        existing(source, from);
        throw new FileAlreadyExistsException("The source " + source + " and destination " + target + " are the same");
      }
      client.namespace.lookAtTarget(to);
      client.namespace.rename(from, to, Arrays.asList(options).contains(Options.Rename.OVERWRITE));
      return null;
    });
  }

  /** The root stays, with all that is in it. */
  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    return change(path, at -> {
      if (makeQualified(path).isRoot()) {
        if (!recursive && !client.namespace.list(at).isEmpty()) {
          throw new PathIsNotEmptyDirectoryException(makeQualified(path).toString());
        }
        return false;
      }
      try {
        client.namespace.remove(at, recursive);
        return true;
      } catch (CallException e) {
        if (e.is("ENOENT", "ENOTDIR")) {
          return false;
        }
        if (e.is("EBUSY")) { // no reload here: a job's retry would delete what nobody has seen
          throw new IOException(makeQualified(path) + " is not deleted: " + e.getMessage() + ". If another program has added or changed files "
              + "in its under file system, list them by: goosefs fs loadMetadata -R -F " + at + ". After that, a recursive delete removes them too", e);
        }
        throw e;
      }
    });
  }

  /** A rename cannot leave its mount, so each mount has a trash of its own, as an encryption zone of HDFS has. */
  @Override
  public Path getTrashRoot(Path path) {
    try {
      List<Path> roots = mountRoots();
      Path root = rootOf(makeQualified(path), roots);
      if (root != null && !root.equals(rootOf(getHomeDirectory(), roots))) {
        return new Path(new Path(root, TRASH_PREFIX), getHomeDirectory().getName());
      }
    } catch (IOException e) {
      LOG.warn("cannot find the mount of " + path, e);
    }
    return super.getTrashRoot(path);
  }

  /** Those that exist. Hadoop's signature allows no failure, so a mount that cannot be read is logged and left out. */
  @Override
  public Collection<FileStatus> getTrashRoots(boolean allUsers) {
    List<FileStatus> all = new ArrayList<>();
    try {
      List<Path> roots = mountRoots();
      if (rootOf(getHomeDirectory(), roots) != null) {
        all.addAll(super.getTrashRoots(allUsers));
      }
      for (Path root : roots) {
        all.addAll(trashRootsIn(root, allUsers));
      }
    } catch (IOException e) {
      LOG.warn("cannot list the mounts", e);
    }
    return all;
  }

  private List<FileStatus> trashRootsIn(Path root, boolean allUsers) {
    Path trash = new Path(root, TRASH_PREFIX);
    try {
      return allUsers ? Arrays.asList(listStatus(trash)) : Arrays.asList(getFileStatus(new Path(trash, getHomeDirectory().getName())));
    } catch (FileNotFoundException e) {
      return Collections.emptyList();
    } catch (IOException e) {
      LOG.warn("cannot read " + trash, e);
      return Collections.emptyList();
    }
  }

  /** The nearest of the roots at or above a qualified path; null if there is none. */
  private static Path rootOf(Path path, List<Path> roots) {
    while (path != null && !roots.contains(path)) {
      path = path.getParent();
    }
    return path;
  }

  @Override
  public void setPermission(Path path, FsPermission permission) throws IOException {
    setAttributes(path, SetAttributePOptions.newBuilder().setMode(Namespace.mode(permission.toShort())));
  }

  @Override
  public void setOwner(Path path, String user, String group) throws IOException {
    SetAttributePOptions.Builder options = SetAttributePOptions.newBuilder();
    if (user != null) {
      options.setOwner(user);
    }
    if (group != null) {
      options.setGroup(group);
    }
    setAttributes(path, options);
  }

  @Override
  public void setTimes(Path path, long modifiedMs, long accessedMs) throws IOException {
    SetAttributePOptions.Builder options = SetAttributePOptions.newBuilder();
    if (modifiedMs >= 0) {
      options.setLastModificationTimeMs(modifiedMs);
    }
    if (accessedMs >= 0) {
      options.setLastAccessTimeMs(accessedMs);
    }
    setAttributes(path, options);
  }

  private void setAttributes(Path path, SetAttributePOptions.Builder options) throws IOException {
    change(path, at -> {
      FileOutput open = client.unnamed.get(at);
      if (open == null || !open.setAttributes(options.build())) {
        client.namespace.setAttributes(at, options);
      }
      return null;
    });
  }

  /** Of the cache. */
  @Override
  public FsStatus getStatus(Path path) throws IOException {
    long capacity = 0;
    long used = 0;
    for (WorkerStatus worker : client.workers.live().values()) {
      for (TierUsage tier : worker.getTiersList()) {
        capacity += tier.getQuota();
        used += tier.getUsed();
      }
    }
    return new FsStatus(capacity, used, Math.max(0, capacity - used));
  }

  @Override
  public boolean hasPathCapability(Path path, String capability) throws IOException {
    return super.hasPathCapability(path, capability)
        || Arrays.asList(CommonPathCapabilities.FS_PERMISSIONS, CommonPathCapabilities.ABORTABLE_STREAM, CommonPathCapabilities.FS_APPEND,
            CommonPathCapabilities.FS_TRUNCATE).contains(capability);
  }

  @Override
  public void close() throws IOException {
    try {
      super.close();
    } finally {
      if (client != null && !sharesClient) {
        client.close();
      }
    }
  }
}
