package com.qcloud.cos.goosefs.hadoop;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import org.apache.hadoop.conf.Configuration;

/** {@code fs.AbstractFileSystem.cosn.impl}. */
public class CosN extends ClusterContext {
  public CosN(URI uri, Configuration conf) throws IOException, URISyntaxException {
    super(uri, new CosNFileSystem(), conf);
  }
}
