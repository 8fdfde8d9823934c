package com.qcloud.cos.goosefs.hadoop;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.primitives.Bytes;
import io.grpc.netty.shaded.io.grpc.netty.GrpcSslContexts;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContextBuilder;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslProvider;
import java.io.IOException;
import java.io.InputStream;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.PKIXBuilderParameters;
import java.security.cert.TrustAnchor;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.Date;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.naming.InvalidNameException;
import javax.naming.ldap.LdapName;
import javax.naming.ldap.Rdn;
import javax.net.ssl.CertPathTrustManagerParameters;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import javax.net.ssl.X509TrustManager;

/** Mutual TLS from a folder of certificates, by the rules of internal/pki: a certificate names a role and a user, and no address. */
final class Tls extends X509ExtendedTrustManager {
  /** What a server has to be. A master's certificate also serves a worker. */
  enum Role { MASTER, WORKER }

  private static final String ROLE_PREFIX = "goosefs:";
  /** How far the clock of a certificate's issuer may be ahead. */
  private static final long SKEW_MS = 5 * 60_000;
  private static final Pattern KEY = Pattern.compile("-----BEGIN (RSA |EC )?PRIVATE KEY-----([^-]+)-----END");

  private final Set<TrustAnchor> authorities = new HashSet<>();
  private final List<String> revoked;
  private final Role wanted;

  private Tls(Path folder, Role wanted) throws IOException, CertificateException {
    for (X509Certificate authority : certificates(folder.resolve("ca.crt"))) {
      authorities.add(new TrustAnchor(authority, null));
    }
    Path list = folder.resolve("revoked");
    revoked = Files.exists(list) ? Files.readAllLines(list, UTF_8) : Collections.emptyList();
    this.wanted = wanted;
  }

  /** For one connection. A user that cannot read the folder's key connects without a certificate. */
  static SslContext context(Path folder, Role wanted) throws IOException {
    try {
      SslContextBuilder builder = SslContextBuilder.forClient().trustManager(new Tls(folder, wanted));
      Path key = folder.resolve("tls.key");
      if (Files.isReadable(key)) {
        X509Certificate[] chain = certificates(folder.resolve("tls.crt"));
        builder.keyManager(privateKey(key, chain[0].getPublicKey()), chain);
      }
      return GrpcSslContexts.configure(builder, SslProvider.JDK).protocols("TLSv1.3").build();
    } catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
      throw new IOException("cannot use the certificates in " + folder + " (goosefs.security.tls.folder): " + e, e);
    }
  }

  private static X509Certificate[] certificates(Path file) throws IOException, CertificateException {
    try (InputStream in = Files.newInputStream(file)) {
      X509Certificate[] all = CertificateFactory.getInstance("X.509").generateCertificates(in).toArray(new X509Certificate[0]);
      if (all.length == 0) {
        throw new CertificateException(file + " has no certificate");
      }
      return all;
    }
  }

  private static PrivateKey privateKey(Path file, PublicKey own) throws IOException, GeneralSecurityException {
    Matcher pem = KEY.matcher(new String(Files.readAllBytes(file), UTF_8));
    if (!pem.find()) {
      throw new GeneralSecurityException(file + " has no private key in PEM format");
    }
    byte[] key = Base64.getMimeDecoder().decode(pem.group(2));
    if (pem.group(1) != null) { // as cert-manager writes it; Java reads only PKCS #8, which is the same key behind its algorithm
      byte[] info = own.getEncoded();
      int at = 2 + (info[1] < 0 ? info[1] & 0x7f : 0);
      byte[] algorithm = Arrays.copyOfRange(info, at, at + 2 + info[at + 1]);
      key = der(0x30, Bytes.concat(der(0x02, new byte[1]), algorithm, der(0x04, key)));
    }
    return KeyFactory.getInstance(own.getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(key));
  }

  private static byte[] der(int tag, byte[] content) {
    int n = content.length;
    byte[] length = n < 0x80 ? new byte[] {(byte) n} : n < 0x100 ? new byte[] {(byte) 0x81, (byte) n} : new byte[] {(byte) 0x82, (byte) (n >> 8), (byte) n};
    return Bytes.concat(new byte[] {(byte) tag}, length, content);
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String authType) throws CertificateException {
    X509Certificate leaf = chain[0];
    try {
      long now = System.currentTimeMillis();
      PKIXBuilderParameters rules = new PKIXBuilderParameters(authorities, null);
      rules.setRevocationEnabled(false);
      rules.setDate(new Date(Math.min(now + SKEW_MS, Math.max(now, leaf.getNotBefore().getTime()))));
      TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
      factory.init(new CertPathTrustManagerParameters(rules));
      ((X509TrustManager) factory.getTrustManagers()[0]).checkServerTrusted(chain, authType);
      checkName(leaf);
    } catch (GeneralSecurityException | InvalidNameException e) {
      throw new CertificateException("the server is not trusted: the certificate of " + leaf.getSubjectX500Principal() + ": " + e.getMessage());
    }
  }

  private void checkName(X509Certificate leaf) throws CertificateException, InvalidNameException {
    List<String> roles = new ArrayList<>();
    String user = "";
    for (Rdn part : new LdapName(leaf.getSubjectX500Principal().getName()).getRdns()) {
      String value = part.getValue().toString();
      if (part.getType().equals("O") && value.startsWith(ROLE_PREFIX)) {
        roles.add(value.substring(ROLE_PREFIX.length()));
      } else if (part.getType().equals("CN")) {
        user = value;
      }
    }
    String want = wanted.name().toLowerCase(Locale.ROOT);
    if (roles.size() != 1 || !roles.contains(want) && !roles.contains("master")) {
      throw new CertificateException("it is not that of a " + want);
    }
    Instant issued = leaf.getNotBefore().toInstant();
    for (String line : revoked) {
      String[] words = line.trim().split("\\s+"); // role, user, and the second up to which its certificates are void
      if (words.length == 3 && roles.contains(words[0]) && words[1].equals(user) && !issued.isAfter(OffsetDateTime.parse(words[2]).toInstant())) {
        throw new CertificateException("it is revoked");
      }
    }
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String authType, Socket socket) throws CertificateException {
    checkServerTrusted(chain, authType);
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String authType, SSLEngine engine) throws CertificateException {
    checkServerTrusted(chain, authType);
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String authType) throws CertificateException {
    throw new CertificateException("this is no server");
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String authType, Socket socket) throws CertificateException {
    checkClientTrusted(chain, authType);
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String authType, SSLEngine engine) throws CertificateException {
    checkClientTrusted(chain, authType);
  }

  @Override
  public X509Certificate[] getAcceptedIssuers() {
    return authorities.stream().map(TrustAnchor::getTrustedCert).toArray(X509Certificate[]::new);
  }
}
