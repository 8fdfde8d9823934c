package com.qcloud.cos.goosefs.hadoop;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.net.HostAndPort;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.ReadPType;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.WritePType;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.security.UserGroupInformation;

/** The properties of a client. The later source wins: goosefs-site.properties, the environment, the JVM, Hadoop's configuration. */
final class Settings {
  enum TlsMode { OFF, OPTIONAL, REQUIRED }

  private static final String SITE_FILE = "goosefs-site.properties";
  private static final Pattern DURATION = Pattern.compile("(-?\\d{1,12}(?:\\.\\d+)?)\\s*([a-z]*)");

  private final Configuration all;

  final List<HostAndPort> masters;
  /** Addresses of host names that come before DNS. */
  final Map<String, String> hosts = new HashMap<>();
  /** The name of this host that its workers report; empty if it is not known. */
  final String node;
  final String user;
  /** The user whose rights are wanted; empty: those of {@link #user}. */
  final String impersonated;
  final TlsMode tlsMode;
  final Path tlsFolder;
  final WritePType writeType;
  final ReadPType readType;
  final int durableCopies;
  final int durableCopiesMin;
  final boolean shortCircuit;
  final Path spoolFolder;
  /** Null leaves it to the masters. */
  final Long syncIntervalMs;
  final long leaderWaitMs;
  final long workerWaitMs;
  final long silenceMs;
  final long workerListMs;
  final long mountTableMs;

  /** The authority names masters, as in {@code a:9200,b:9200}. It may be null. */
  Settings(Configuration hadoop, String authority) throws IOException {
    all = merge(hadoop);
    masters = chooseMasters(authority);
    for (String pair : list("goosefs.network.hosts")) {
      String[] parts = pair.split("=", 2);
      if (parts.length != 2) {
        throw invalid("goosefs.network.hosts", "name=address,name=address");
      }
      hosts.put(parts[0], parts[1]);
    }
    node = text("goosefs.locality.node", bootId());

    UserGroupInformation current = UserGroupInformation.getCurrentUser();
    UserGroupInformation real = current.getRealUser();
    String wanted = text("goosefs.security.login.impersonation.username", real == null ? "_NONE_" : "_HDFS_USER_");
    boolean forHadoopUser = wanted.equals("_HDFS_USER_");
    String own = real != null ? real.getShortUserName() : forHadoopUser ? System.getProperty("user.name") : current.getShortUserName();
    user = text("goosefs.security.login.username", own);
    impersonated = forHadoopUser ? current.getShortUserName() : wanted.equals("_NONE_") ? "" : wanted;

    tlsMode = choice("goosefs.security.tls.mode", TlsMode.OFF, TlsMode.values());
    String hostFolder = Files.exists(Paths.get("/var/lib/goosefs/tls")) || !Files.exists(Paths.get("/opt/goosefs/tls")) ? "/var/lib/goosefs" : "/opt/goosefs";
    tlsFolder = Paths.get(text("goosefs.security.tls.folder", text("goosefs.work.dir", text("goosefs.home", hostFolder)) + "/tls"));
    writeType = choice("goosefs.user.file.writetype.default", WritePType.CACHE_THROUGH, WritePType.MUST_CACHE, WritePType.TRY_CACHE,
        WritePType.CACHE_THROUGH, WritePType.THROUGH, WritePType.ASYNC_THROUGH, WritePType.NONE);
    readType = choice("goosefs.user.file.readtype.default", ReadPType.CACHE, ReadPType.NO_CACHE, ReadPType.CACHE, ReadPType.CACHE_PROMOTE);
    String durable = "goosefs.user.file.replication.durable";
    durableCopies = count(durable, 2);
    durableCopiesMin = Math.min(durableCopies, count(durable + ".min", text(durable, "").isEmpty() ? 1 : durableCopies));
    shortCircuit = choice("goosefs.user.short.circuit.enabled", true, true, false);
    spoolFolder = Paths.get(text("fs.gfs.buffer.dir", System.getProperty("java.io.tmpdir")));
    String sync = "goosefs.user.file.metadata.sync.interval";
    syncIntervalMs = text(sync, "").isEmpty() ? null : Long.valueOf(millis(sync, ""));
    leaderWaitMs = millis("goosefs.user.rpc.retry.max.duration", "2min");
    workerWaitMs = millis("goosefs.user.block.read.retry.max.duration", "20s");
    silenceMs = millis("goosefs.user.streaming.data.timeout", "30s");
    workerListMs = millis("goosefs.user.worker.list.refresh.interval", "30s");
    mountTableMs = millis("goosefs.user.client.namespace.refresh.interval", "60s");
  }

  /** Equal for settings that say the same. */
  Object identity() {
    return Arrays.asList(masters, user, impersonated, all.getValByRegex(""));
  }

  private static Configuration merge(Configuration hadoop) throws IOException {
    Configuration merged = new Configuration(false);
    Properties site = new Properties();
    URL file = siteFile(hadoop);
    if (file != null) {
      try (Reader in = new InputStreamReader(file.openStream(), UTF_8)) {
        site.load(in);
      }
    }
    site.stringPropertyNames().forEach(name -> put(merged, name, site.getProperty(name)));
    put(merged, "goosefs.home", System.getenv("GOOSEFS_HOME"));
    put(merged, "goosefs.master.hostname", System.getenv("GOOSEFS_MASTER_HOSTNAME"));
    put(merged, "goosefs.security.login.username", System.getenv("GOOSEFS_AUTH_USERNAME"));
    put(merged, "goosefs.security.tls.mode", System.getenv("GOOSEFS_TLS_MODE"));
    put(merged, "goosefs.security.tls.folder", System.getenv("GOOSEFS_TLS_FOLDER"));
    System.getProperties().stringPropertyNames().forEach(name -> put(merged, name, System.getProperty(name)));
    hadoop.getValByRegex("^(goosefs|fs\\.gfs)\\.").forEach((name, value) -> put(merged, name, value));
    return merged;
  }

  private static void put(Configuration to, String name, String value) {
    if ((name.startsWith("goosefs.") || name.startsWith("fs.gfs.")) && value != null && !value.trim().isEmpty()) {
      to.set(name, value.trim());
    }
  }

  /** The first that exists: on the class path, or where the goosefs program looks. Null if there is none. */
  private static URL siteFile(Configuration hadoop) throws IOException {
    URL resource = hadoop.getResource(SITE_FILE);
    if (resource != null) {
      return resource;
    }
    String[][] places = {
      {System.getenv("GOOSEFS_CONFIG_FILE"), ""},
      {System.getenv("GOOSEFS_CONF_DIR"), SITE_FILE},
      {System.getenv("GOOSEFS_HOME"), "conf/" + SITE_FILE},
      {System.getProperty("user.home"), ".goosefs/" + SITE_FILE},
      {"/etc/goosefs", SITE_FILE},
    };
    for (String[] place : places) {
      File file = place[0] == null ? null : new File(place[0], place[1]);
      if (file != null && file.isFile() && file.canRead()) {
        return file.toURI().toURL();
      }
    }
    return null;
  }

  /** Those of the address. If one of them is configured, too, it stands for all that are: it may be down. */
  private List<HostAndPort> chooseMasters(String authority) throws IOException {
    int port = count("goosefs.master.rpc.port", 9200);
    List<HostAndPort> configured = addresses(list("goosefs.master.rpc.addresses"), port);
    if (configured.isEmpty()) {
      for (HostAndPort journal : addresses(list("goosefs.master.embedded.journal.addresses"), port)) {
        configured.add(HostAndPort.fromParts(journal.getHost(), port));
      }
    }
    if (configured.isEmpty()) {
      configured = addresses(Arrays.asList(text("goosefs.master.hostname", "localhost")), port);
    }
    if (authority == null || authority.isEmpty()) {
      return configured;
    }
    List<HostAndPort> named = addresses(Arrays.asList(authority.split("[,;+]")), port);
    if (configured.removeAll(named)) {
      named.addAll(configured);
    }
    return named;
  }

  private static List<HostAndPort> addresses(List<String> texts, int port) throws IOException {
    List<HostAndPort> parsed = new ArrayList<>();
    for (String text : texts) {
      try {
        parsed.add(HostAndPort.fromString(text).withDefaultPort(port));
      } catch (IllegalArgumentException e) {
        throw new IOException("\"" + text + "\" is not the address of a master: want host:port", e);
      }
    }
    return parsed;
  }

  private static String bootId() {
    try {
      return new String(Files.readAllBytes(Paths.get("/proc/sys/kernel/random/boot_id")), UTF_8).trim();
    } catch (IOException e) {
      return ""; // not Linux, so no worker runs here
    }
  }

  private String text(String name, String otherwise) {
    return all.get(name, otherwise);
  }

  private List<String> list(String name) {
    List<String> items = new ArrayList<>(Arrays.asList(text(name, "").split("[,;\\s]+")));
    items.removeIf(String::isEmpty);
    return items;
  }

  @SafeVarargs
  private final <T> T choice(String name, T otherwise, T... choices) throws IOException {
    for (T choice : choices) {
      if (choice.toString().equalsIgnoreCase(text(name, otherwise.toString()))) {
        return choice;
      }
    }
    throw invalid(name, "one of " + Arrays.toString(choices));
  }

  private int count(String name, int otherwise) throws IOException {
    String value = text(name, Integer.toString(otherwise));
    if (!value.matches("[1-9]\\d{0,4}")) {
      throw invalid(name, "a positive number");
    }
    return Integer.parseInt(value);
  }

  private long millis(String name, String otherwise) throws IOException {
    Matcher m = DURATION.matcher(text(name, otherwise).toLowerCase(Locale.ROOT));
    long unit = m.matches() ? unitMillis(m.group(2)) : 0;
    if (unit == 0) {
      throw invalid(name, "a duration such as 500ms, 10s, 5min or 1h");
    }
    return (long) (Double.parseDouble(m.group(1)) * unit);
  }

  private static long unitMillis(String unit) {
    switch (unit) {
      case "": case "ms": case "millisecond": return 1;
      case "s": case "sec": case "second": return 1000;
      case "m": case "min": case "minute": return 60_000;
      case "h": case "hr": case "hour": return 3_600_000;
      case "d": case "day": return 86_400_000;
      default: return 0;
    }
  }

  private IOException invalid(String name, String want) {
    return new IOException(name + "=" + all.get(name) + ": want " + want);
  }
}
