package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// openMQBroker is the pid of one Open MQ broker with a file store that syncs. Its HA mode would need a database.
type openMQBroker int

const openMQPort = 6400

func javaHome() string {
	return filepath.Dir(filepath.Dir(must(filepath.EvalSymlinks(must(exec.LookPath("java"))))))
}

func startOpenMQ() openMQBroker {
	dir := scratch + "/openmq"
	check(os.MkdirAll(dir, 0o755))
	pid := spawn(dir, *peers+"/openmq/mq/bin/imqbrokerd", "-javahome", javaHome(), "-varhome", dir,
		"-port", fmt.Sprint(openMQPort), "-vmargs", "-Xms512m -Xmx2g", "-Dimq.hostname=127.0.0.1",
		"-Dimq.persist.file.sync.enabled=true", "-Dimq.autocreate.destination.maxNumMsgs=-1")
	until(func() error {
		if !strings.Contains(read(dir+"/out"), "B1039") {
			return errors.New("the Open MQ broker is not ready")
		}
		return nil
	})
	// The start script keeps running as the parent of the JVM, so the broker is its child.
	return openMQBroker(number(read(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))))
}

func (openMQBroker) create(string) []string {
	return []string{fmt.Sprint("mq://127.0.0.1:", openMQPort)}
}
func (b openMQBroker) pids() []int { return []int{int(b)} }

func (openMQBroker) remove(queue string) {
	write(scratch+"/openmq/password", "imq.imqcmd.password=admin\n")
	output(*peers+"/openmq/mq/bin/imqcmd", "-javahome", javaHome(), "destroy", "dst", "-t", "q", "-n", queue, "-f",
		"-b", fmt.Sprint("127.0.0.1:", openMQPort), "-u", "admin", "-passfile", scratch+"/openmq/password")
}
