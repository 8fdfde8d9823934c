import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.Assert.*;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.PrivilegedExceptionAction;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.Base64;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.security.UserGroupInformation;
import org.junit.Test;

/** A cluster that requires TLS and enforces permissions. */
public class Secured extends Harness {
  private static final java.nio.file.Path KEYS = Paths.get(System.getProperty("test.keys"));

  private FileSystem as(String folder) throws IOException {
    return connect("goosefs.security.tls.mode=REQUIRED", "goosefs.security.tls.folder=" + KEYS.resolve(folder), STREAMED);
  }

  /** A folder with files of others, each given as folder/name. */
  private String folderOf(String... files) throws IOException {
    java.nio.file.Path folder = Files.createTempDirectory(KEYS, "mixed");
    for (String file : files) {
      Files.copy(KEYS.resolve(file), folder.resolve(Paths.get(file).getFileName()));
    }
    return folder.getFileName().toString();
  }

  @Test
  public void theCertificateSaysWhoseRightsCount() throws IOException {
    FileSystem alice = as("alice");
    FileSystem bob = as("bob");
    write(alice, path("f"), bytes(BLOCK + 1));
    assertEquals("alice", alice.getFileStatus(path("f")).getOwner());
    assertArrayEquals(bytes(BLOCK + 1), read(bob, path("f")));
    assertThrows(AccessControlException.class, () -> write(bob, path("f"), bytes(1 << 20)));
    assertThrows(AccessControlException.class, () -> bob.delete(path("f"), false));
    assertThrows(AccessControlException.class, () -> bob.rename(path("f"), path("g")));
    write(alice, path("private"), bytes(1 << 20));
    alice.setPermission(path("private"), new FsPermission((short) 0600));
    assertThrows(AccessControlException.class, () -> read(bob, path("private")));
    assertArrayEquals(bytes(1 << 20), read(alice, path("private")));
    assertArrayEquals(bytes(BLOCK + 1), Files.readAllBytes(stored(path("f"))));
  }

  /** The master takes 50 calls a second from one user. */
  @Test
  public void aCallWaitsForItsTurn() throws IOException {
    FileSystem bob = as("bob");
    for (int i = 0; i < 150; i++) {
      assertFalse(bob.exists(path("f")));
    }
  }

  @Test
  public void aProxyUserNeedsTheMastersConsent() throws Exception {
    UserGroupInformation bob = UserGroupInformation.createProxyUser("bob", UserGroupInformation.createRemoteUser("alice"));
    FileSystem fs = bob.doAs((PrivilegedExceptionAction<FileSystem>) () -> as("alice"));
    fails(AccessControlException.class, "\"alice\" may not act for user \"bob\"", () -> fs.exists(path("f")));
  }

  @Test
  public void withoutACertificateNothingIsAllowed() throws IOException {
    fails(AccessControlException.class, "admits only its own hosts", () -> connect().exists(path("f")));
    fails(AccessControlException.class, "admits only its own hosts", () -> as(folderOf("alice/ca.crt")).exists(path("f")));
    fails(IOException.class, "goosefs.security.tls.folder", () -> as("missing").exists(path("f")));
  }

  @Test
  public void aServerOfAnotherAuthorityIsNotTrusted() {
    fails(IOException.class, "the server is not trusted", () -> as("stranger").exists(path("f")));
  }

  @Test
  public void aRevokedServerIsNotTrusted() throws Exception {
    String folder = folderOf("alice/ca.crt", "alice/tls.crt", "alice/tls.key");
    String subject = ((X509Certificate) CertificateFactory.getInstance("X.509")
        .generateCertificate(Files.newInputStream(KEYS.resolve("master/tls.crt")))).getSubjectX500Principal().getName();
    Files.write(KEYS.resolve(folder).resolve("revoked"), ("master " + subject.replaceAll(".*CN=([^,]+).*", "$1") + " 2999-01-01T00:00:00Z\n").getBytes(UTF_8));
    fails(IOException.class, "it is revoked", () -> as(folder).exists(path("f")));
  }

  @Test
  public void aWorkerIsNoMaster() throws IOException {
    FileSystem fs = connectTo("gfs://" + System.getProperty("test.worker"), "goosefs.security.tls.mode=REQUIRED", "goosefs.security.tls.folder=" + KEYS.resolve("alice"));
    fails(IOException.class, "it is not that of a master", () -> fs.exists(path("f")));
  }

  @Test
  public void aRevokedUserIsShutOut() throws IOException {
    Cluster.ask("goosefs tls revoke eve");
    FileSystem eve = connect("goosefs.security.tls.mode=REQUIRED", "goosefs.security.tls.folder=" + KEYS.resolve("eve"), "goosefs.user.rpc.retry.max.duration=1s");
    assertThrows(IOException.class, () -> eve.exists(path("f")));
  }

  /** As cert-manager writes keys. It is the end of the key in PKCS #8, behind the 29 bytes that name the curve P-256. */
  @Test
  public void aKeyInSec1IsRead() throws IOException {
    String folder = folderOf("alice/ca.crt", "alice/tls.crt");
    byte[] key = Base64.getMimeDecoder().decode(new String(Files.readAllBytes(KEYS.resolve("alice/tls.key")), UTF_8).replaceAll("-----.*-----", ""));
    String inner = Base64.getMimeEncoder().encodeToString(Arrays.copyOfRange(key, 29, key.length));
    Files.write(KEYS.resolve(folder).resolve("tls.key"), ("-----BEGIN EC PRIVATE KEY-----\n" + inner + "\n-----END EC PRIVATE KEY-----\n").getBytes(UTF_8));
    assertFalse(as(folder).exists(path("f")));
  }

  @Test
  public void optionalTlsIsUsedWhereItIsOffered() throws IOException {
    FileSystem fs = connect("goosefs.security.tls.mode=OPTIONAL", "goosefs.security.tls.folder=" + KEYS.resolve("bob"));
    write(fs, path("f"), bytes(1));
    assertEquals("bob", fs.getFileStatus(path("f")).getOwner());
    String plain = System.getProperty("test.plain");
    assertFalse(connectTo(plain, "goosefs.security.tls.mode=OPTIONAL", "goosefs.security.tls.folder=" + KEYS.resolve("bob")).exists(path("f")));
    FileSystem strict = connectTo(plain, "goosefs.security.tls.mode=REQUIRED", "goosefs.security.tls.folder=" + KEYS.resolve("bob"),
        "goosefs.user.rpc.retry.max.duration=1s");
    assertThrows(IOException.class, () -> strict.exists(path("f")));
  }
}
