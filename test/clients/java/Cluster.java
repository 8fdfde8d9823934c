import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;

/** The cluster of the Go test that runs this program. test/clients/hadoop_test.go has the requests. */
final class Cluster {
  private static final BufferedReader ANSWERS = new BufferedReader(new InputStreamReader(System.in));

  private Cluster() {}

  /** Returns when the request is carried out. */
  static synchronized String ask(String request) {
    System.out.println("ASK " + request);
    try {
      return ANSWERS.readLine().trim();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
