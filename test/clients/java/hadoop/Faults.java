import static org.junit.Assert.*;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import org.apache.hadoop.fs.*;
import org.junit.After;
import org.junit.Test;

/** Masters and workers that die or fall silent. */
public class Faults extends Harness {
  @After
  public void heal() {
    Cluster.ask("heal");
  }

  /** The leader makes each change and dies, and its answers are lost. Made twice, each would fail. */
  @Test
  public void aRepeatedChangeTakesEffectOnce() throws Exception {
    FileSystem fs = connect();
    write(fs, path("from"), bytes(1));
    write(fs, path("doomed/f"), bytes(1));
    try (Relay relay = new Relay(Cluster.ask("leader"))) {
      FileSystem relayed = connectTo(relay.uri());
      FileContext context = FileContext.getFileContext(URI.create(relay.uri()), configuration());
      assertTrue(context.util().exists(path("from")));
      OutputStream out = relayed.create(path("new"), false);
      out.write(bytes(2));
      relay.losesAnswers = true;
      FutureTask<Boolean> removed = inBackground(() -> relayed.delete(path("doomed"), true));
      FutureTask<?> renamed = inBackground(() -> {
        context.rename(path("from"), path("to"));
        return null;
      });
      FutureTask<?> created = inBackground(() -> {
        out.close();
        return null;
      });
      await(() -> !fs.exists(path("doomed")) && fs.exists(path("to")) && fs.exists(path("new")));
      write(fs, path("doomed/again"), bytes(3));
      Cluster.ask("kill leader");
      assertTrue(removed.get());
      renamed.get();
      created.get();
    }
    assertArrayEquals(bytes(1), Files.readAllBytes(stored(path("to"))));
    assertArrayEquals(bytes(2), Files.readAllBytes(stored(path("new"))));
    assertArrayEquals(bytes(3), Files.readAllBytes(stored(path("doomed/again"))));
  }

  @Test
  public void aSilentLeaderIsGivenUp() throws IOException {
    FileSystem fs = connectTo("gfs://" + Cluster.ask("leader"));
    write(fs, path("before"), bytes(1));
    Cluster.ask("pause leader");
    write(fs, path("after"), bytes(BLOCK));
    assertEquals(2, fs.listStatus(path("")).length);
  }

  @Test
  public void aReadGoesOnAtAnotherWorker() throws IOException {
    byte[] data = bytes(BLOCK);
    String[][] cases = {{"kill", STREAMED}, {"pause", STREAMED}, {"kill", "goosefs.user.short.circuit.enabled=true"}};
    for (String[] c : cases) {
      FileSystem fs = connect(c[1], "goosefs.user.streaming.data.timeout=2s");
      write(fs, path("f"), data);
      byte[] got = new byte[data.length];
      try (FSDataInputStream in = fs.open(path("f"))) {
        in.readFully(got, 0, 100_000);
        Cluster.ask(c[0] + " " + fs.getFileBlockLocations(path("f"), 0, 1)[0].getHosts()[0]);
        in.readFully(got, 100_000, got.length - 100_000);
      }
      assertArrayEquals(Arrays.toString(c), data, got);
      heal();
    }
  }

  /** Two of three workers die, most likely with blocks that they have answered for. */
  @Test
  public void aWriteOutlivesItsWorkers() throws IOException {
    FileSystem fs = connect();
    byte[] data = bytes(8 * BLOCK + 1);
    try (OutputStream out = fs.create(path("f"))) {
      out.write(data, 0, 7 * BLOCK);
      Cluster.ask("kill 127.0.0.1");
      Cluster.ask("kill 127.0.0.2");
      out.write(data, 7 * BLOCK, BLOCK + 1);
    }
    assertArrayEquals(data, Files.readAllBytes(stored(path("f"))));

    Cluster.ask("kill 127.0.0.3");
    FileSystem impatient = connect("goosefs.user.block.read.retry.max.duration=200ms");
    fails(IOException.class, "no worker can read " + path("f"), () -> read(impatient, path("f")));
    fails(IOException.class, "no worker takes a block", () -> write(impatient, path("f"), bytes(BLOCK)));
    assertEquals(data.length, fs.getFileStatus(path("f")).getLen());
  }

  /** The file has its name, and its only copy is gone before the bucket has it. The worker stays dead. */
  @Test
  public void aWriteOutlivesTheWorkerThatIsToUploadIt() throws Exception {
    FileSystem fs = connect();
    Path file = new Path("/cos/upload/f");
    OutputStream out = fs.create(file, false);
    out.write(bytes(2 << 20));
    Cluster.ask("stall");
    FutureTask<?> closed = inBackground(() -> {
      out.close();
      return null;
    });
    await(() -> fs.exists(file));
    Cluster.ask("kill " + fs.getFileBlockLocations(file, 0, 1)[0].getHosts()[0]);
    Cluster.ask("resume");
    closed.get();
    assertArrayEquals(bytes(2 << 20), read(fs, file));
  }

  private static <T> FutureTask<T> inBackground(Callable<T> work) {
    FutureTask<T> task = new FutureTask<>(work);
    new Thread(task).start();
    return task;
  }

  /** Passes connections on to a master. */
  private static final class Relay implements AutoCloseable {
    private final ServerSocket listener = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
    volatile boolean losesAnswers;

    Relay(String master) throws IOException {
      inBackground(() -> {
        while (true) {
          Socket client = listener.accept();
          Socket server = new Socket(master.split(":")[0], Integer.parseInt(master.split(":")[1]));
          inBackground(() -> copy(client, server, false));
          inBackground(() -> copy(server, client, true));
        }
      });
    }

    String uri() {
      return "gfs://127.0.0.1:" + listener.getLocalPort();
    }

    private Void copy(Socket from, Socket to, boolean answers) throws IOException {
      try (InputStream in = from.getInputStream(); OutputStream out = to.getOutputStream()) {
        byte[] buffer = new byte[8192];
        for (int n; (n = in.read(buffer)) > 0; ) {
          out.write(buffer, 0, answers && losesAnswers ? 0 : n);
        }
      }
      return null;
    }

    @Override
    public void close() throws IOException {
      listener.close();
    }
  }
}
