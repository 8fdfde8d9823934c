package com.qcloud.cos.goosefs.hadoop;

import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.MountPointInfo;
import java.io.IOException;
import java.net.URI;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.Path;

/** Serves {@code SCHEME://bucket/key} from the namespace that has the key. Statuses keep their paths. Subclasses name the scheme. */
public abstract class BucketFileSystem extends ClusterFileSystem {
  /** A pattern for the schemes by which mounts name the same kind of bucket. */
  private final String mountSchemes;
  /** The under file system of each mount, by its path. No path ends with a slash, so the root is empty. */
  private volatile Map<String, String> mounts = Collections.emptyMap();
  private volatile Deadline mountsKept = new Deadline(0);

  BucketFileSystem(String mountSchemes) {
    this.mountSchemes = mountSchemes;
  }

  @Override
  String mastersOf(URI name) {
    return null;
  }

  /** A change never goes by an old table: the path in the namespace may be another bucket's by now. */
  @Override
  String locate(Path path, boolean toChange) throws IOException {
    String address = withoutSlash(getScheme() + "://" + path.toUri().getAuthority() + path.toUri().getPath());
    String at = toChange || mountsKept.passed() ? null : translate(mounts, address);
    if (at == null) {
      at = translate(loadMounts(), address);
    }
    if (at == null) {
      throw new IOException(path + " is in no namespace of goosefs: create one with goosefs ns create");
    }
    return at.isEmpty() ? "/" : at;
  }

  @Override
  List<Path> mountRoots() throws IOException {
    String bucket = getScheme() + "://" + getUri().getAuthority();
    return loadMounts().values().stream().filter(store -> isWithin(store, bucket))
        .map(store -> makeQualified(new Path(null, null, store.equals(bucket) ? "/" : store.substring(bucket.length())))).collect(Collectors.toList());
  }

  private Map<String, String> loadMounts() throws IOException {
    Map<String, String> table = new TreeMap<>();
    for (Map.Entry<String, MountPointInfo> mount : client.namespace.mounts().entrySet()) {
      table.put(withoutSlash(mount.getKey()), withoutSlash(mount.getValue().getUfsUri().replaceFirst("^(" + mountSchemes + ")://", getScheme() + "://")));
    }
    mounts = table;
    mountsKept = new Deadline(client.settings.mountTableMs);
    return table;
  }

  /** By the mount that has the longest part of the address, unless another mount hides that path. Null if there is none. */
  private static String translate(Map<String, String> table, String address) {
    String found = null;
    int longest = 0;
    for (Map.Entry<String, String> mount : table.entrySet()) {
      String store = mount.getValue();
      if (store.length() > longest && isWithin(address, store)) {
        String at = mount.getKey() + address.substring(store.length());
        if (table.keySet().stream().noneMatch(other -> other.length() > mount.getKey().length() && isWithin(at, other))) {
          found = at;
          longest = store.length();
        }
      }
    }
    return found;
  }

  private static boolean isWithin(String path, String directory) {
    return (path + "/").startsWith(directory + "/");
  }

  private static String withoutSlash(String path) {
    return path.endsWith("/") ? path.substring(0, path.length() - 1) : path;
  }
}
