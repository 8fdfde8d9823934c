package com.qcloud.cos.goosefs.hadoop;

/** {@code fs.oss.impl}: serves {@code oss://bucket/key} through the cache. */
public class OSSFileSystem extends BucketFileSystem {
  public OSSFileSystem() {
    super("oss");
  }

  @Override
  public String getScheme() {
    return "oss";
  }
}
