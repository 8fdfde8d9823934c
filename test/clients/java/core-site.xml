<?xml version="1.0" encoding="UTF-8"?>
<!-- As GooseFS's users have it. -->
<configuration>
  <property><name>fs.gfs.impl</name><value>com.qcloud.cos.goosefs.hadoop.FileSystem</value></property>
  <property><name>fs.AbstractFileSystem.gfs.impl</name><value>com.qcloud.cos.goosefs.hadoop.GooseFileSystem</value></property>
  <property><name>fs.cosn.impl</name><value>com.qcloud.cos.goosefs.hadoop.CosNFileSystem</value></property>
  <property><name>fs.AbstractFileSystem.cosn.impl</name><value>com.qcloud.cos.goosefs.hadoop.CosN</value></property>
  <property><name>fs.s3a.impl</name><value>com.qcloud.cos.goosefs.hadoop.S3AFileSystem</value></property>
  <property><name>fs.AbstractFileSystem.s3a.impl</name><value>com.qcloud.cos.goosefs.hadoop.S3A</value></property>
  <property><name>fs.oss.impl</name><value>com.qcloud.cos.goosefs.hadoop.OSSFileSystem</value></property>
  <property><name>fs.AbstractFileSystem.oss.impl</name><value>com.qcloud.cos.goosefs.hadoop.OSS</value></property>
</configuration>
