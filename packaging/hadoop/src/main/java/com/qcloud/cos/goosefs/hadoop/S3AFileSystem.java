package com.qcloud.cos.goosefs.hadoop;

/** {@code fs.s3a.impl}: serves {@code s3a://bucket/key} through the cache. */
public class S3AFileSystem extends BucketFileSystem {
  public S3AFileSystem() {
    super("s3[an]?");
  }

  @Override
  public String getScheme() {
    return "s3a";
  }
}
