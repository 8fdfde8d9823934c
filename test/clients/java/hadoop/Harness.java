import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.io.IOException;
import java.io.OutputStream;
import java.net.URI;
import java.nio.file.Paths;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.junit.After;
import org.junit.Rule;
import org.junit.function.ThrowingRunnable;
import org.junit.rules.TestName;
import org.junit.runner.JUnitCore;
import org.junit.runner.Result;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/** Runs a class of tests, and is the base of those that are not Hadoop's. */
public abstract class Harness {
  static final String CLUSTER = System.getProperty("test.uri");
  /** As cluster_test.go has it. */
  static final int BLOCK = 4 << 20;
  static final String STREAMED = "goosefs.user.short.circuit.enabled=false";

  @Rule public final TestName name = new TestName();
  private final List<FileSystem> opened = new CopyOnWriteArrayList<>();

  /** Prints what failed, and what was skipped for a capability that the contract does not declare. */
  public static void main(String[] args) throws ClassNotFoundException {
    JUnitCore junit = new JUnitCore();
    junit.addListener(new RunListener() {
      @Override
      public void testFailure(Failure failure) {
        System.out.println("FAILED " + failure.getTestHeader() + "\n" + failure.getTrimmedTrace());
      }

      @Override
      public void testAssumptionFailure(Failure failure) {
        System.out.println("does not apply: " + failure.getTestHeader() + ": " + failure.getMessage());
      }
    });
    Result r = junit.run(Class.forName(args[0]));
    System.out.printf("%d cases: %d failed, %d do not apply%n", r.getRunCount(), r.getFailureCount(), r.getAssumptionFailureCount());
    System.exit(r.wasSuccessful() && r.getRunCount() > r.getAssumptionFailureCount() ? 0 : 1);
  }

  static Configuration configuration(String... properties) {
    Configuration conf = new Configuration();
    for (String property : properties) {
      conf.set(property.split("=", 2)[0], property.split("=", 2)[1]);
    }
    return conf;
  }

  /** A client of its own, until the test ends. */
  FileSystem connectTo(String uri, String... properties) throws IOException {
    FileSystem fs = FileSystem.newInstance(URI.create(uri), configuration(properties));
    opened.add(fs);
    return fs;
  }

  FileSystem connect(String... properties) throws IOException {
    return connectTo(CLUSTER, properties);
  }

  @After
  public void disconnect() throws IOException {
    for (FileSystem fs : opened) {
      fs.close();
    }
  }

  /** In the test's own directory. */
  Path path(String file) {
    return new Path("/" + name.getMethodName() + "/" + file);
  }

  /** The same file in the folder behind the cluster. */
  static java.nio.file.Path stored(Path path) {
    return Paths.get(System.getProperty("test.folder"), path.toUri().getPath());
  }

  static byte[] bytes(int length) {
    byte[] data = new byte[length];
    new Random(length).nextBytes(data);
    return data;
  }

  static void write(FileSystem fs, Path path, byte[] data) throws IOException {
    try (OutputStream out = fs.create(path)) {
      out.write(data);
    }
  }

  static byte[] read(FileSystem fs, Path path) throws IOException {
    try (FSDataInputStream in = fs.open(path)) {
      byte[] data = new byte[in.available()];
      in.readFully(data);
      return data;
    }
  }

  static String text(FileSystem fs, Path path) throws IOException {
    return new String(read(fs, path), UTF_8);
  }

  static void await(Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + TimeUnit.MINUTES.toNanos(1); !condition.call(); Thread.sleep(10)) {
      assertTrue("it does not happen", System.nanoTime() < end);
    }
  }

  static void fails(Class<? extends Throwable> kind, String words, ThrowingRunnable call) {
    Throwable e = assertThrows(kind, call);
    assertTrue("no \"" + words + "\" in " + e, e.getMessage().contains(words));
  }
}
