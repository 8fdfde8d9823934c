package com.qcloud.cos.goosefs.hadoop;

import java.io.IOException;
import java.net.URI;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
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

  /** The root counts also if nothing is mounted there. */
  @Override
  List<Path> mountRoots() throws IOException {
    return Stream.concat(Stream.of("/"), client.namespace.mounts().keySet().stream()).distinct()
        .map(at -> makeQualified(new Path(null, null, at))).collect(Collectors.toList());
  }
}
