<?xml version="1.0" encoding="UTF-8"?>
<!-- What test/tools/hadoop downloads for Cluster.java: Hadoop's own name nodes and data nodes. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>goosefs</groupId>
  <artifactId>hadoop-for-tests</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.hadoop</groupId>
      <artifactId>hadoop-client-minicluster</artifactId>
      <version>3.5.0</version>
    </dependency>
  </dependencies>
</project>
