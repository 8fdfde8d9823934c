import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.Assert.*;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.HashSet;
import java.util.Set;
import java.util.jar.JarFile;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.*;
import org.apache.hadoop.fs.permission.FsPermission;
import org.junit.Test;

/** Addresses, names and attributes. */
public class Names extends Harness {
  private static final String MASTERS = "goosefs.master.rpc.addresses=" + URI.create(CLUSTER).getAuthority();
  private static final String BUCKET = "cosn://" + System.getProperty("test.bucket");

  @Test
  public void everyFormOfAddressFindsTheLeader() throws IOException {
    write(connect(), path("f"), bytes(1));
    for (String master : URI.create(CLUSTER).getAuthority().split(",")) {
      assertEquals("gfs://" + master + path("f"), connectTo("gfs://" + master).listStatus(path(""))[0].getPath().toString());
    }
    assertEquals("gfs:" + path("f"), connectTo("gfs:///", MASTERS).listStatus(path(""))[0].getPath().toString());
    String[] leader = Cluster.ask("leader").split(":");
    assertTrue(connectTo("gfs://my_master", "goosefs.network.hosts=my_master=" + leader[0], "goosefs.master.rpc.port=" + leader[1]).exists(path("f")));
    assertTrue(FileSystem.newInstance(URI.create(CLUSTER), new Configuration(false)).exists(path("f"))); // without core-site.xml
  }

  @Test
  public void mistakesAreNamed() throws IOException {
    fails(IOException.class, "goosefs.user.file.writetype.default=FAST: want one of", () -> connect("goosefs.user.file.writetype.default=FAST"));
    fails(IOException.class, "want a duration", () -> connect("goosefs.user.rpc.retry.max.duration=soon"));
    fails(IOException.class, "want a positive number", () -> connect("goosefs.user.file.replication.durable=0"));
    fails(IOException.class, "not the address of a master", () -> connectTo("gfs:///", "goosefs.master.rpc.addresses=a:b"));
    try (Socket reserved = new Socket()) {
      reserved.bind(new InetSocketAddress("127.0.0.1", 0));
      int free = reserved.getLocalPort();
      FileSystem nowhere = connectTo("gfs://127.0.0.1:" + free, "goosefs.user.rpc.retry.max.duration=100ms");
      fails(IOException.class, "cannot reach a leading master: 127.0.0.1:" + free, () -> nowhere.exists(path("f")));
    }
    fails(IOException.class, "cannot be a path", () -> connect().mkdirs(path("a\nb")));
    FileSystem closed = connect();
    closed.close();
    fails(IOException.class, "closed", () -> closed.exists(path("f")));
  }

  @Test
  public void oddNamesStayAsTheyAre() throws IOException {
    FileSystem fs = connect();
    for (String odd : Arrays.asList("t=12:30", "a b", "100%", "%41", "a?b#c", "[x]*")) {
      write(fs, path("d/" + odd), bytes(1));
      assertTrue(odd, Files.exists(stored(path("d")).resolve(odd)));
      FileStatus listed = fs.listStatus(path("d"))[0];
      assertEquals(fs.makeQualified(path("d/" + odd)), listed.getPath());
      assertTrue(odd, fs.delete(listed.getPath(), false));
    }
  }

  @Test
  public void aLongListingIsWhole() throws IOException {
    Files.createDirectories(stored(path("")));
    for (int i = 0; i < 2500; i++) {
      Files.createFile(stored(path("f" + i)));
    }
    assertEquals(2500, connect().listStatus(path("")).length);
  }

  @Test
  public void iteratorsReadABucketInPages() throws IOException {
    FileSystem cos = connectTo(BUCKET, MASTERS);
    Set<String> names = new HashSet<>();
    for (RemoteIterator<FileStatus> all = cos.listStatusIterator(new Path("/below/many")); all.hasNext(); ) {
      assertTrue(names.add(all.next().getPath().getName()));
    }
    assertEquals(2501, names.size());
    assertTrue(names.contains("part"));
    int files = 0;
    for (RemoteIterator<LocatedFileStatus> all = cos.listFiles(new Path("/below/many"), true); all.hasNext(); all.next()) {
      files++;
    }
    assertEquals(2501, files);
    fails(FileNotFoundException.class, "none", () -> cos.listStatusIterator(new Path("/below/none")));
  }

  @Test
  public void listingsHaveBlockLocations() throws IOException {
    FileSystem fs = connect();
    write(fs, path("f"), bytes(2 * BLOCK + 1));
    LocatedFileStatus listed = (LocatedFileStatus) fs.listStatus(path(""))[0];
    assertEquals(3, listed.getBlockLocations().length);
    BlockLocation[] last = fs.getFileBlockLocations(new FileStatus(listed), 2 * BLOCK, 100);
    assertEquals(1, last.length);
    assertEquals(2 * BLOCK, last[0].getOffset());
    assertEquals(1, last[0].getLength());
    assertTrue(last[0].getHosts()[0].startsWith("127.0.0."));
    try (RandomAccessFile sparse = new RandomAccessFile(stored(path("sparse")).toFile(), "rw")) {
      sparse.setLength(30_000L * BLOCK);
    }
    BlockLocation[] one = connect("goosefs.user.file.metadata.sync.interval=0").getFileBlockLocations(path("sparse"), 0, Long.MAX_VALUE);
    assertEquals(30_000L * BLOCK, one[0].getLength());
    assertEquals(3 * (2L << 30), fs.getStatus().getCapacity());
  }

  @Test
  public void attributesAreKept() throws IOException {
    FileSystem fs = connect(), carol = connect("fs.permissions.umask-mode=027", "goosefs.security.login.username=carol");
    fs.mkdirs(path(""));
    fs.setPermission(path(""), new FsPermission((short) 01777));
    write(carol, path("f"), bytes(1));
    assertEquals("rw-r----- carol", fs.getFileStatus(path("f")).getPermission() + " " + fs.getFileStatus(path("f")).getOwner());
    fs.setOwner(path(""), "dave", "staff");
    FileStatus status = fs.getFileStatus(path(""));
    assertEquals("rwxrwxrwt dave staff", status.getPermission() + " " + status.getOwner() + " " + status.getGroup());
  }

  /** As Delta's log and the checkpoints of Spark's streams commit. */
  @Test
  public void fileContextRenamesInOneStep() throws IOException {
    FileSystem fs = connect();
    for (String uri : Arrays.asList(CLUSTER, "gfs://" + Cluster.ask("leader"), "gfs:///")) {
      FileContext context = FileContext.getFileContext(URI.create(uri), configuration(MASTERS));
      write(fs, path("old"), bytes(1));
      try (FSDataOutputStream out = context.create(path("new"), EnumSet.of(CreateFlag.CREATE))) {
        out.write(bytes(2));
      }
      assertThrows(FileAlreadyExistsException.class, () -> context.rename(path("new"), path("old")));
      assertThrows(FileNotFoundException.class, () -> context.rename(path("none"), path("old"), Options.Rename.OVERWRITE));
      assertArrayEquals(bytes(1), read(fs, path("old")));
      context.rename(path("new"), path("old"), Options.Rename.OVERWRITE);
      assertArrayEquals(bytes(2), Files.readAllBytes(stored(path("old"))));
      assertEquals(1, context.util().listStatus(path("")).length);
    }
  }

  @Test
  public void fileContextsShareTheirConnections() throws IOException {
    int before = new File("/proc/self/fd").list().length;
    for (int i = 0; i < 100; i++) {
      assertFalse(FileContext.getFileContext(URI.create(CLUSTER), configuration()).util().exists(path("f")));
    }
    assertTrue(new File("/proc/self/fd").list().length < before + 50);
  }

  /** The namespace cos has the folder below of the bucket. */
  @Test
  public void cosnPathsAreServedByTheirNamespace() throws IOException {
    FileSystem cos = connectTo(BUCKET, MASTERS);
    assertEquals("from the bucket", text(cos, new Path(BUCKET + "/below/object")));
    write(cos, new Path("/below/dir/f"), "by cosn".getBytes(UTF_8));
    FileContext.getFileContext(URI.create(BUCKET), configuration(MASTERS)).rename(new Path("/below/dir/f"), new Path("/below/dir/renamed"));
    assertEquals(BUCKET + "/below/dir/renamed", cos.listStatus(new Path("/below/dir"))[0].getPath().toString());
    assertEquals("by cosn", text(connect(), new Path("/cos/dir/renamed")));
    for (String outside : Arrays.asList("/", "/belowx/f", "/other")) {
      fails(IOException.class, "is in no namespace", () -> cos.exists(new Path(outside)));
    }
    fails(IOException.class, "cross mount", () -> connect().rename(new Path("/cos/object"), new Path("/object")));

    java.nio.file.Path other = Files.write(Files.createTempDirectory("other").resolve("f"), bytes(1));
    Cluster.ask("goosefs fs mount /cos/hidden " + other.getParent());
    fails(IOException.class, "is in no namespace", () -> cos.delete(new Path("/below/hidden/f"), false));
    assertTrue(Files.exists(other));
  }

  /** Each has a bucket, of which the folder below is mounted. */
  @Test
  public void s3aAndOssPathsAreServedByTheirMounts() throws Exception {
    for (String scheme : Arrays.asList("s3a", "oss")) {
      String bucket = scheme + "://" + System.getProperty("test." + scheme);
      FileSystem fs = connectTo(bucket, MASTERS);
      Path object = new Path(bucket + "/below/object");
      assertEquals("from " + scheme, text(fs, object));
      await(() -> Cluster.ask("goosefs fs stat /" + scheme + "/object").contains("inGooseFSPercentage=100"));
      write(fs, new Path("/below/dir/f"), ("by " + scheme).getBytes(UTF_8));
      FileContext.getFileContext(URI.create(bucket), configuration(MASTERS)).rename(new Path("/below/dir/f"), new Path("/below/dir/renamed"));
      assertEquals(bucket + "/below/dir/renamed", fs.listStatus(new Path("/below/dir"))[0].getPath().toString());
      assertEquals("by " + scheme, text(connect(), new Path("/" + scheme + "/dir/renamed")));
      fails(IOException.class, "is in no namespace", () -> fs.exists(new Path("/other")));
    }
  }

  /** It must not bring a class that an engine has too. */
  @Test
  public void theJarHasOnlyItsOwnPackages() throws IOException {
    try (JarFile jar = new JarFile(com.qcloud.cos.goosefs.hadoop.FileSystem.class.getProtectionDomain().getCodeSource().getLocation().getPath())) {
      jar.stream().filter(e -> e.getName().endsWith(".class")).forEach(e -> assertTrue(e.getName(), e.getName().startsWith("com/qcloud/cos/goosefs/")));
    }
  }
}
