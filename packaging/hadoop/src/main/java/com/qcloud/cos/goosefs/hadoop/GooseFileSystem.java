package com.qcloud.cos.goosefs.hadoop;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import org.apache.hadoop.conf.Configuration;

/** {@code fs.AbstractFileSystem.gfs.impl}. */
public class GooseFileSystem extends ClusterContext {
  public GooseFileSystem(URI uri, Configuration conf) throws IOException, URISyntaxException {
    super(uri, new FileSystem(), conf);
  }
}
