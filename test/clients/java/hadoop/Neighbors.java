import static org.junit.Assert.*;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.OutputStream;
import java.net.URI;
import java.nio.file.Files;
import java.security.PrivilegedExceptionAction;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.*;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.UserGroupInformation;
import org.junit.Test;

/** Other programs that write to the stores, the trash, and mistakes. The cache has 32 MB. */
public class Neighbors extends Harness {
  private static final String BUCKET = "cosn://" + System.getProperty("test.bucket");
  private static final String TYPE = "goosefs.user.file.writetype.default=";
  private static final List<String> TYPES = Arrays.asList("CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH");
  private static final byte[] FOREIGN = bytes(7);

  /** Makes a directory that the store has and the cluster has listed, so that it sees no later change there. */
  private void settle(FileSystem fs, Path directory) throws IOException {
    fs.mkdirs(directory);
    Cluster.ask("goosefs fs flush " + directory);
    fs.listStatus(directory);
  }

  /** An empty file and a removal wait for a parked change of the same client. */
  private void assertNothingIsParked(FileSystem fs) throws IOException {
    write(fs, path("empty"), bytes(0));
    Cluster.ask("goosefs fs flush " + path(""));
    assertTrue(Files.exists(stored(path("empty"))));
    assertTrue(fs.delete(path("empty"), false));
  }

  @Test
  public void anOverwriteReplacesWhatIsInTheStore() throws IOException {
    for (String type : TYPES) {
      FileSystem fs = connect(TYPE + type);
      settle(fs, path(type));
      for (int length : new int[] {10, 0, 1 << 20}) { // the first is over an unseen file, the others over a changed one
        try (OutputStream out = fs.create(path(type + "/f"), true)) {
          out.write(bytes(length));
          Files.write(stored(path(type + "/f")), FOREIGN);
        }
        assertNothingIsParked(fs);
        assertArrayEquals(type, bytes(length), Files.readAllBytes(stored(path(type + "/f"))));
      }
    }
  }

  @Test
  public void anExclusiveWriterLeavesAnUnseenFile() throws IOException {
    for (String type : TYPES) {
      FileSystem fs = connect(TYPE + type);
      settle(fs, path(type));
      for (int length : new int[] {10, 0, 1 << 20}) {
        Path file = path(type + "/f" + length);
        Files.write(stored(file), FOREIGN);
        OutputStream out = fs.create(file, false);
        out.write(bytes(length));
        assertThrows(FileAlreadyExistsException.class, out::close);
        assertArrayEquals(FOREIGN, read(fs, file));
        assertNothingIsParked(fs);
        assertArrayEquals(FOREIGN, Files.readAllBytes(stored(file)));
      }
    }
  }

  @Test
  public void aRenameSeesItsTargetInTheStore() throws IOException {
    for (String type : TYPES) {
      FileSystem fs = connect(TYPE + type);
      Path from = path(type + "/f");
      write(fs, from, bytes(1));
      settle(fs, path(type + "/d"));
      List<Path> targets = Arrays.asList(path(type + "/d/named"), path(type + "/d/f"), path(type + "/d/replaced"));
      for (Path target : targets) {
        Files.write(stored(target), FOREIGN);
      }
      fails(FileAlreadyExistsException.class, "another program", () -> fs.rename(from, targets.get(0)));
      assertFalse(fs.rename(from, targets.get(0)));
      fails(FileAlreadyExistsException.class, "another program", () -> fs.rename(from, path(type + "/d")));
      FileContext.getFileContext(URI.create(CLUSTER), configuration(TYPE + type)).rename(from, targets.get(2), Options.Rename.OVERWRITE);
      assertNothingIsParked(fs);
      assertArrayEquals(FOREIGN, Files.readAllBytes(stored(targets.get(0))));
      assertArrayEquals(FOREIGN, Files.readAllBytes(stored(targets.get(1))));
      assertArrayEquals(bytes(1), Files.readAllBytes(stored(targets.get(2))));
    }
  }

  @Test
  public void aRepeatedDeleteSparesWhatOthersAdded() throws IOException {
    FileSystem fs = connect();
    write(fs, path("table/part/ours"), bytes(1));
    settle(fs, path("table/part"));
    Files.write(stored(path("table/part/foreign")), FOREIGN);
    for (int i = 0; i < 2; i++) {
      fails(IOException.class, "goosefs fs loadMetadata -R -F", () -> fs.delete(path("table"), true));
    }
    assertEquals(2, stored(path("table/part")).toFile().list().length);
    assertEquals(2, connect("goosefs.user.file.metadata.sync.interval=0").listStatus(path("table/part")).length);
    assertTrue(fs.delete(path("table"), true));
    assertFalse(Files.exists(stored(path("table"))));

    settle(fs, path("empty"));
    Files.write(stored(path("empty/foreign")), FOREIGN);
    fails(IOException.class, "another program has added", () -> fs.delete(path("empty"), false));
    assertTrue(Files.exists(stored(path("empty/foreign"))));
  }

  /** The bucket gets table/deep/foreign when it is asked for the name intrude. */
  @Test
  public void aRepeatedDeleteSparesWhatOthersAddedToABucket() throws IOException {
    FileSystem fs = connect();
    Path table = new Path("/cos/table");
    assertEquals(1, fs.listStatus(table).length);
    assertFalse(connect("goosefs.user.file.metadata.sync.interval=0").exists(new Path("/cos/intrude")));
    for (int i = 0; i < 2; i++) {
      fails(IOException.class, "goosefs fs loadMetadata -R -F /cos/table", () -> fs.delete(table, true));
    }
    FileSystem fresh = connect("goosefs.user.file.metadata.sync.interval=0");
    assertEquals(2, fresh.listStatus(table).length);
    assertEquals("foreign", fresh.listStatus(new Path(table, "deep"))[0].getPath().getName());
    assertTrue(fs.delete(table, true));
  }

  @Test
  public void aDeleteThatDoesNotWaitLeavesWhatOthersAdded() throws Exception {
    FileSystem fs = connect(TYPE + "ASYNC_THROUGH");
    write(fs, path("d/ours"), bytes(1));
    settle(fs, path("d"));
    Files.write(stored(path("d/foreign")), FOREIGN);
    assertTrue(fs.delete(path("d"), true));
    await(() -> fs.exists(path("d/foreign")));
    assertArrayEquals(new String[] {"foreign"}, stored(path("d")).toFile().list());
  }

  @Test
  public void aChangeBeforeTheOpenIsNamed() throws IOException {
    FileSystem fs = connect();
    fs.mkdirs(path(""));
    Files.write(stored(path("f")), bytes(1000));
    assertEquals(1000, fs.getFileStatus(path("f")).getLen());
    Files.write(stored(path("f")), FOREIGN);
    fails(FileNotFoundException.class, "before or after it was opened. Open it again", () -> read(fs, path("f")));
    assertArrayEquals(FOREIGN, read(fs, path("f")));
  }

  /** TestHadoopNeighbors finds the two files of the bucket in its trash. */
  @Test
  public void eachMountHasItsTrash() throws Exception {
    for (String shared : new String[] {"/", "/cos"}) {
      connect().setPermission(new Path(shared), new FsPermission((short) 0777));
    }
    UserGroupInformation.createRemoteUser("carol").doAs((PrivilegedExceptionAction<Void>) () -> {
      FileSystem fs = connect();
      FileSystem cos = connectTo(BUCKET, "goosefs.master.rpc.addresses=" + URI.create(CLUSTER).getAuthority());
      trash(fs, new Path("/cos/by-gfs"));
      trash(cos, new Path("/below/by-cosn"));
      assertFalse(fs.exists(new Path("/user")));
      trash(fs, path("f"));
      assertArrayEquals(bytes(1), Files.readAllBytes(stored(new Path("/user/carol/.Trash/Current" + path("f")))));
      for (boolean allUsers : new boolean[] {false, true}) {
        assertEquals(Arrays.asList(CLUSTER + "/user/carol/.Trash", CLUSTER + "/cos/.Trash/carol"), trashRoots(fs, allUsers));
        assertEquals(Arrays.asList(BUCKET + "/below/.Trash/carol"), trashRoots(cos, allUsers));
      }
      return null;
    });
  }

  private static void trash(FileSystem fs, Path file) throws IOException {
    write(fs, file, bytes(1));
    assertTrue(new Trash(fs, configuration("fs.trash.interval=60")).moveToTrash(file));
    assertFalse(fs.exists(file));
  }

  private static List<String> trashRoots(FileSystem fs, boolean allUsers) {
    return fs.getTrashRoots(allUsers).stream().map(root -> root.getPath().toString()).collect(Collectors.toList());
  }

  @Test
  public void aFileMustFitTheCache() throws Exception {
    FileSystem fs = connect();
    IOException e = assertThrows(IOException.class, () -> write(fs, path("f"), bytes(10 * BLOCK)));
    assertTrue(e.getMessage(), e.getMessage().contains("must fit the cache") && !e.getMessage().contains("THROUGH"));
    assertFalse(Files.exists(stored(path("f"))));
    await(() -> { // the worker drops its blocks
      try {
        write(fs, path("f"), bytes(4 * BLOCK));
        return true;
      } catch (IOException full) {
        return false;
      }
    });
  }

  /** Of a web server, of the journal, and of a worker. */
  @Test
  public void aWrongPortIsNamed() throws IOException {
    for (String address : System.getProperty("test.others").split(",")) {
      FileSystem fs = connectTo("gfs://" + address);
      assertEquals("cannot reach a leading master: " + address + ": this is not the RPC port of a master, which is 9200 by default",
          assertThrows(IOException.class, () -> fs.exists(path("f"))).getMessage());
    }
  }
}
