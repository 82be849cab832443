//go:build linux

package containers

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// v030 is the last release whose compose file needed join tokens.
const v030 = "5258348"

// buildImages unpacks the images that the tests need into dir.
func buildImages(dir string) {
	buildImage(filepath.Join(dir, "today"), must(cluster.Build()))
	if testkit.Long() {
		buildImage(filepath.Join(dir, v030), must(oldversions.Build(v030)))
	}
}

// buildImage packs a binary as a release does, and unpacks the result into dir.
func buildImage(dir, binary string) {
	shell(`mkdir -p "$1/files" && cd "$1"
		SOURCE_DATE_EPOCH=0 go -C "$2/packaging/mkimage" run . ../Containerfile "$3" amd64 oncemq:test "$1/image.tar"
		tar -xf image.tar`, dir, root, binary)
	var manifest []struct {
		Config string
		Layers []string
	}
	check(json.Unmarshal(must(os.ReadFile(dir+"/manifest.json")), &manifest))
	shell(`cd "$1" && cp "$2" config.json && tar -xzf "$3" -C files --numeric-owner && chmod 755 files`,
		dir, manifest[0].Config, manifest[0].Layers[0])
}

// shell runs a script that must succeed.
func shell(script string, args ...string) {
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%s: %v: %s", script, err, out))
	}
}

// image is an unpacked image.
type image struct {
	files  string
	Config struct {
		User                 string
		Env, Entrypoint, Cmd []string
		ExposedPorts         map[string]struct{}
		Healthcheck          struct {
			Test                  []string
			Interval, StartPeriod time.Duration
			Retries               int
		}
	}
}

// load returns one of the images of buildImages.
func load(t *testing.T, name string) *image {
	t.Helper()
	if work == "" {
		testkit.Lacks(t, "containers need root, namespaces and a network bridge")
	}
	i := &image{files: filepath.Join(work, name, "files")}
	check(json.Unmarshal(must(os.ReadFile(filepath.Join(work, name, "config.json"))), i))
	return i
}

// newVolume creates a directory with the owner and the mode of a path in the image, as an engine does.
func (i *image) newVolume(dir, path string) { shell(`cp -a "$1" "$2"`, i.files+path, dir) }

// container can run commands once create has been called. Before that, a test may change its spec.
type container struct {
	spec
	t       *testing.T
	image   *image
	dir     string
	address string    // on the bridge
	main    *exec.Cmd // nil unless start has run it
}

var lastHost atomic.Int32

// newContainer has the image's settings, no capabilities, and a network that is not connected yet.
func newContainer(t *testing.T, i *image) *container {
	host := strconv.Itoa(int(lastHost.Add(1)) + 1)
	c := &container{t: t, image: i, dir: filepath.Join(work, "container"+host), address: "192.0.2." + host}
	c.Root = c.dir + "/root"
	c.Network = "/run/netns/" + c.address
	c.Env = slices.Clone(i.Config.Env)
	c.setUser(i.Config.User)
	shell(`mkdir "$1" && cp -al "$2" "$1/root" && ip netns add "$3" && ip -n "$3" link set lo up`,
		c.dir, i.files, c.address)
	t.Cleanup(func() {
		c.kill()
		if log := c.log(); t.Failed() && log != "" {
			t.Logf("log of %s:\n%s", c.address, log[max(0, len(log)-3000):])
		}
	})
	return c
}

// setUser takes UID or UID:GID. The group is 0 by default, as in Docker.
func (c *container) setUser(text string) {
	user, group, _ := strings.Cut(text, ":")
	c.UID = must(strconv.Atoi(user))
	c.GID = must(strconv.Atoi("0" + group))
}

// connect joins the container to the bridge.
func (c *container) connect() {
	shell(`ip link add "$1" master bridge up type veth peer eth0 netns "$1"
		ip -n "$1" address add "$1/24" dev eth0
		ip -n "$1" link set eth0 up`, c.address)
}

// create completes the container. hosts are lines for its /etc/hosts. Without a mount there, /data is a new volume.
func (c *container) create(hosts string) *container {
	if !slices.ContainsFunc(c.Mounts, func(m mount) bool { return m.Target == "/data" }) {
		c.image.newVolume(c.dir+"/data", "/data")
		c.Mounts = append(c.Mounts, mount{Source: c.dir + "/data", Target: "/data"})
	}
	for _, m := range append([]mount{{Target: "/dev"}, {Target: "/proc"}, {Target: "/etc"}}, c.Mounts...) {
		check(os.MkdirAll(c.Root+m.Target, 0o755))
	}
	check(os.WriteFile(c.Root+"/etc/hosts", []byte("127.0.0.1 localhost\n"+hosts), 0o644))
	check(os.WriteFile(c.dir+"/spec.json", must(json.Marshal(c.spec)), 0o600))
	return c
}

// command returns a process for the container, as "docker exec" does.
func (c *container) command(ctx context.Context, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, must(os.Executable()), append([]string{"enter", c.dir + "/spec.json"}, line...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID}
	return cmd
}

// line returns what "docker run IMAGE ARGS" runs.
func (c *container) line(args []string) []string {
	if len(args) == 0 {
		args = c.image.Config.Cmd
	}
	return slices.Concat(c.image.Config.Entrypoint, args)
}

// try runs the entry point to its end, and returns all its output.
func (c *container) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*testkit.Patience)
	defer cancel()
	out, err := c.command(ctx, c.line(args)...).CombinedOutput()
	return string(out), err
}

// run is try for a command that must succeed.
func (c *container) run(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	if err != nil {
		c.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return out
}

// start runs the entry point in the background, unless it runs already.
func (c *container) start(args ...string) {
	if c.main != nil {
		return
	}
	log := must(os.OpenFile(c.dir+"/log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	c.main = c.command(context.Background(), c.line(args)...)
	c.main.Stdout, c.main.Stderr = log, log
	check(c.main.Start())
	check(log.Close())
}

// awaitHealthy waits until the image's health check passes.
func (c *container) awaitHealthy() {
	c.t.Helper()
	test := c.image.Config.Healthcheck.Test[1:] // after "CMD"
	out, err := c.command(c.t.Context(), slices.Concat(test, []string{"--wait", "2m"})...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%q: %v\n%s", test, err, out)
	}
}

func (c *container) kill() {
	if c.main != nil {
		check(c.main.Process.Kill())
		_ = c.main.Wait() // it reports the signal
		c.main = nil
	}
}

func (c *container) log() string {
	text, _ := os.ReadFile(c.dir + "/log") // it exists only after start
	return string(text)
}

func wantText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("%q is missing in:\n%s", text, got)
		}
	}
}
