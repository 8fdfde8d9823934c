package com.qcloud.cos.goosefs.hadoop;

import java.net.URI;
import org.apache.hadoop.fs.Path;

/** {@code fs.gfs.impl}: the namespace as {@code gfs://host:9200/path}, {@code gfs://a:9200,b:9200,c:9200/path} or {@code gfs:///path}. */
public class FileSystem extends ClusterFileSystem {
  @Override
  public String getScheme() {
    return "gfs";
  }

  @Override
  String mastersOf(URI name) {
    return name.getAuthority();
  }

  @Override
  String locate(Path path, boolean toChange) {
    String at = path.toUri().getPath();
    return at.isEmpty() ? "/" : at;
  }
}
