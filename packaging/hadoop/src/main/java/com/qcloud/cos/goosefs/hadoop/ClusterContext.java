package com.qcloud.cos.goosefs.hadoop;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.DelegateToFileSystem;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;

/** A {@link ClusterFileSystem} for FileContext, which YARN and Spark's streaming use. */
public abstract class ClusterContext extends DelegateToFileSystem {
  ClusterContext(URI uri, ClusterFileSystem files, Configuration conf) throws IOException, URISyntaxException {
    super(namesSeveral(uri) ? URI.create(files.getScheme() + ":///") : uri, files.sharingClient(), conf, files.getScheme(), false);
    if (namesSeveral(uri)) {
      files.initialize(uri, conf);
    }
  }

  /** Hadoop takes no such address here, as a list of masters. */
  private static boolean namesSeveral(URI uri) {
    return uri.getAuthority() != null && uri.getHost() == null;
  }

  @Override
  public URI getUri() {
    return fsImpl.getUri();
  }

  /** Hadoop's own would delete the target first. */
  @Override
  public void renameInternal(Path source, Path target, boolean overwrite) throws IOException {
    checkPath(source);
    checkPath(target);
    ((ClusterFileSystem) fsImpl).rename(source, target, overwrite ? Options.Rename.OVERWRITE : Options.Rename.NONE);
  }
}
