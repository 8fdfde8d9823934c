package com.qcloud.cos.goosefs.hadoop;

/** {@code fs.cosn.impl}: serves {@code cosn://bucket/key} through the cache. */
public class CosNFileSystem extends BucketFileSystem {
  public CosNFileSystem() {
    super("cosn?");
  }

  @Override
  public String getScheme() {
    return "cosn";
  }
}
