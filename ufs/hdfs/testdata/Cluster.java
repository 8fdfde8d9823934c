import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.lang.reflect.Field;
import java.net.URL;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.Enumeration;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.crypto.key.KeyProvider;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.hdfs.DistributedFileSystem;
import org.apache.hadoop.hdfs.MiniDFSCluster;
import org.apache.hadoop.hdfs.MiniDFSNNTopology;
import org.apache.hadoop.hdfs.protocol.HdfsConstants.SafeModeAction;
import org.apache.hadoop.hdfs.server.datanode.metrics.DataNodeMetrics;
import org.apache.hadoop.hdfs.server.namenode.EditLogFileOutputStream;
import org.apache.hadoop.hdfs.server.namenode.ha.HATestUtil;
import org.apache.hadoop.metrics2.lib.MutableCounterLong;
import org.apache.hadoop.security.UserGroupInformation;

/**
 * Hadoop's own name nodes and data nodes on loopback, for the tests of ufs/hdfs. Arguments: a folder, and properties as
 * name=value. Standard input has one command a line, with words encoded as in URLs; each is answered by one line, "ok ..." or
 * "error ...". The cluster ends with standard input.
 */
public class Cluster {
  private final MiniDFSCluster cluster;
  private final Configuration conf;
  private DistributedFileSystem owner;

  public static void main(String[] args) throws Exception {
    OutputStream answers = new BufferedOutputStream(new FileOutputStream(java.io.FileDescriptor.out));
    System.setOut(System.err); // whatever Hadoop prints is no answer
    Thread.currentThread().setContextClassLoader(withoutWeb());
    Configuration conf = new Configuration();
    boolean pair = true;
    for (int i = 1; i < args.length; i++) {
      String[] property = args[i].split("=", 2);
      if (property[0].equals("pair")) {
        pair = property[1].equals("true");
      } else if (property[0].startsWith("java.")) {
        System.setProperty(property[0], property[1]);
      } else {
        conf.set(property[0], property[1]);
      }
    }
    UserGroupInformation.setConfiguration(conf);
    String principal = conf.get("dfs.namenode.kerberos.principal");
    if (principal != null) {
      UserGroupInformation.loginUserFromKeytab(principal, conf.get("dfs.namenode.keytab.file"));
    }
    Cluster c = new Cluster(new File(args[0]), conf, pair);
    try {
      c.answer(answers, "ok");
      c.serve(answers);
    } finally {
      Runtime.getRuntime().halt(0); // nothing here is worth an orderly end
    }
  }

  /** The web servers look for their pages in the whole of a large jar, again and again. Nobody here wants them. */
  private static ClassLoader withoutWeb() {
    return new ClassLoader(Cluster.class.getClassLoader()) {
      @Override
      public Enumeration<URL> getResources(String name) throws IOException {
        return name.startsWith("org/apache/hadoop/") ? Collections.emptyEnumeration() : super.getResources(name);
      }
    };
  }

  Cluster(File dir, Configuration conf, boolean pair) throws Exception {
    this.conf = conf;
    MiniDFSCluster.Builder builder = new MiniDFSCluster.Builder(conf, new File(dir, "data")).numDataNodes(1);
    if (pair) {
      builder.nnTopology(MiniDFSNNTopology.simpleHATopology());
    }
    cluster = builder.build();
    Configuration client = new Configuration(conf);
    if (pair) {
      cluster.transitionToActive(0);
      HATestUtil.setFailoverConfigurations(cluster, client, "pair");
    } else {
      client.set("fs.defaultFS", cluster.getURI().toString());
    }
    cluster.waitActive();
    owner = (DistributedFileSystem) FileSystem.get(client);
    File etc = new File(dir, "etc");
    etc.mkdirs();
    write(new File(etc, "core-site.xml"), client, "fs.defaultFS", "hadoop.security.authentication");
    write(new File(etc, "hdfs-site.xml"), client, "dfs.nameservices", "dfs.ha.", "dfs.namenode.rpc-address", "dfs.namenode.kerberos.principal",
        "dfs.data.transfer.protection", "dfs.encrypt.data.transfer");
  }

  /** Writes what a client needs, as an administrator would hand it out. */
  private static void write(File file, Configuration all, String... prefixes) throws Exception {
    Configuration some = new Configuration(false);
    for (Map.Entry<String, String> e : all) {
      for (String prefix : prefixes) {
        if (e.getKey().startsWith(prefix)) {
          some.set(e.getKey(), e.getValue());
        }
      }
    }
    try (OutputStream out = new FileOutputStream(file)) {
      some.writeXml(out);
    }
  }

  private void serve(OutputStream answers) throws Exception {
    DataInputStream in = new DataInputStream(System.in);
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ");
      for (int i = 0; i < words.length; i++) {
        words[i] = URLDecoder.decode(words[i], StandardCharsets.UTF_8);
      }
      try {
        answer(answers, "ok " + run(words, in));
      } catch (Throwable e) {
        answer(answers, "error " + e.toString().replace('\n', ' '));
      }
    }
  }

  private void answer(OutputStream answers, String text) throws Exception {
    answers.write((text + "\n").getBytes(StandardCharsets.UTF_8));
    answers.flush();
  }

  private String run(String[] words, DataInputStream in) throws Exception {
    Path path = words.length > 1 && words[1].startsWith("/") ? new Path(null, null, words[1]) : null;
    switch (words[0]) {
      case "many": { // a folder and a number of entries; the active name node makes them itself, which is quick
        int active = cluster.getNameNode(0).isActiveState() ? 0 : 1;
        EditLogFileOutputStream.setShouldSkipFsyncForTesting(true);
        for (int i = 0; i < Integer.parseInt(words[2]); i++) {
          cluster.getNameNodeRpc(active).mkdirs(String.format("%s/%08d", words[1], i), FsPermission.getDirDefault(), false);
        }
        EditLogFileOutputStream.setShouldSkipFsyncForTesting(false);
        return "";
      }
      case "put": { // a path and a length; the bytes follow
        byte[] data = new byte[Integer.parseInt(words[2])];
        in.readFully(data);
        Path fresh = new Path(null, null, words[1] + ".new");
        try (FSDataOutputStream out = owner.create(fresh, true)) {
          out.write(data);
        }
        owner.rename(fresh, path, org.apache.hadoop.fs.Options.Rename.OVERWRITE);
        return "";
      }
      case "append": {
        byte[] data = new byte[Integer.parseInt(words[2])];
        in.readFully(data);
        try (FSDataOutputStream out = owner.append(path)) {
          out.write(data);
        }
        return "";
      }
      case "sum": { // what Hadoop's own client reads
        java.security.MessageDigest sum = java.security.MessageDigest.getInstance("SHA-256");
        byte[] part = new byte[65536];
        try (FSDataInputStream data = owner.open(path)) {
          for (int n = data.read(part); n >= 0; n = data.read(part)) {
            sum.update(part, 0, n);
          }
        }
        return String.format("%064x", new java.math.BigInteger(1, sum.digest()));
      }
      case "mkdir":
        return "" + owner.mkdirs(path);
      case "remove":
        return "" + owner.delete(path, true);
      case "chmod":
        owner.setPermission(path, new FsPermission(words[2]));
        return "";
      case "chown":
        owner.setOwner(path, words[2], words[3]);
        return "";
      case "acl": // entries to add, or - to remove all
        if (words[2].equals("-")) {
          owner.removeAcl(path);
        } else {
          owner.modifyAclEntries(path, org.apache.hadoop.fs.permission.AclEntry.parseAclSpec(words[2], true));
        }
        return "";
      case "rights": {
        var status = owner.getAclStatus(path);
        StringBuilder all = new StringBuilder(status.getOwner() + " " + status.getGroup() + " " + status.getPermission() + " " + status.getEntries());
        new java.util.TreeMap<>(owner.getXAttrs(path)).forEach((name, value) -> all.append(" " + name + "=" + new String(value)));
        return all.toString();
      }
      case "quota": // names, bytes
        owner.setQuota(path, Long.parseLong(words[2]), Long.parseLong(words[3]));
        return "";
      case "stat": {
        FileStatus s = owner.getFileStatus(path);
        return s.getOwner() + " " + s.getGroup() + " " + s.getPermission() + " " + s.getLen() + " " + s.getModificationTime();
      }
      case "policy":
        owner.enableErasureCodingPolicy(words[2]);
        owner.setErasureCodingPolicy(path, words[2]);
        return "";
      case "zone": // an encryption zone, whose key the cluster's provider keeps
        KeyProvider keys = cluster.getNamesystem().getProvider();
        String key = path.getParent().getName().toLowerCase() + "-" + path.getName();
        keys.createKey(key, new KeyProvider.Options(conf));
        keys.flush();
        owner.getClient().setKeyProvider(keys);
        owner.createEncryptionZone(path, key);
        return "";
      case "safemode":
        owner.setSafeMode(words[1].equals("enter") ? SafeModeAction.SAFEMODE_ENTER : SafeModeAction.SAFEMODE_LEAVE);
        return "";
      case "active": { // 0 or 1, or none
        for (int i = 0; i < 2; i++) {
          cluster.transitionToStandby(i);
        }
        if (!words[1].equals("none")) {
          cluster.transitionToActive(Integer.parseInt(words[1]));
        }
        return "";
      }
      case "restart":
        cluster.restartNameNode(Integer.parseInt(words[1]));
        cluster.waitActive();
        return "";
      case "datanode":
        if (words[1].equals("stop")) {
          stopped = cluster.stopDataNode(0);
        } else if (stopped != null) {
          cluster.restartDataNode(stopped, true);
          cluster.waitActive();
          stopped = null;
        }
        return "";
      case "port":
        return "" + cluster.getNameNodePort(Integer.parseInt(words[1]));
      case "fsyncs": { // how often the data node has flushed a block to its disk; what it tells the world is seconds old
        Field count = DataNodeMetrics.class.getDeclaredField("fsyncCount");
        count.setAccessible(true);
        return "" + ((MutableCounterLong) count.get(cluster.getDataNodes().get(0).getMetrics())).value();
      }
      default:
        throw new IllegalArgumentException(words[0]);
    }
  }

  private MiniDFSCluster.DataNodeProperties stopped;
}
