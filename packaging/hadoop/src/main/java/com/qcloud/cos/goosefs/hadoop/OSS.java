package com.qcloud.cos.goosefs.hadoop;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import org.apache.hadoop.conf.Configuration;

/** {@code fs.AbstractFileSystem.oss.impl}. */
public class OSS extends ClusterContext {
  public OSS(URI uri, Configuration conf) throws IOException, URISyntaxException {
    super(uri, new OSSFileSystem(), conf);
  }
}
