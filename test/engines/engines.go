// Package engines runs the Java programs of test/clients/java with the jar of packaging/hadoop. packaging/build-jar builds that, and
// `test/tools/hadoop engines` downloads Hadoop and Spark.
package engines

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/test/program"
)

// Engine names a folder of test/clients/java, and the one of bin/engines with its libraries.
type Engine string

// The engines.
const (
	Hadoop Engine = "hadoop"
	Spark  Engine = "spark"
)

// Command compiles a program, and returns the command that runs it. args are the JVM's: options, the main class, and its arguments. The
// test's folder must be one of those in test.
func (e Engine) Command(t testing.TB, class string, args ...string) *exec.Cmd {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	program.Need(t, err)
	jar, libraries := filepath.Join(root, "bin", "goosefs-hadoop.jar"), filepath.Join(root, "bin", "engines", string(e))
	for _, path := range []string{jar, libraries} {
		if _, err := os.Stat(path); err != nil {
			program.Need(t, errors.Join(err, errors.New("make test STEPS=test-hadoop provides it")))
		}
	}
	work, sources := t.TempDir(), filepath.Join(root, "test", "clients", "java")
	path := strings.Join([]string{work, sources, jar, filepath.Join(libraries, "*")}, ":")
	javac := exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none", "-encoding", "UTF-8", "--release", "8", "-cp", path, "-d", work,
		"-sourcepath", sources+":"+filepath.Join(sources, string(e)), filepath.Join(sources, string(e), class+".java"))
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	options := []string{"-cp", path, "-Djava.io.tmpdir=" + work, "-Duser.home=" + work, "-XX:+IgnoreUnrecognizedVMOptions"}
	for _, inner := range []string{"java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch"} { // as spark-submit does
		options = append(options, "--add-opens=java.base/"+inner+"=ALL-UNNAMED")
	}
	cmd := exec.Command("java", append(options, args...)...)
	cmd.Dir = work
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GOOSEFS_") }), "SPARK_LOCAL_IP=127.0.0.1")
	return cmd
}
