package workers

import (
	"os"
	"os/exec"
	"testing"

	"github.com/oncemq/oncemq/test/cluster"
)

func TestPythonWorkerReportsTrueOutcomes(t *testing.T) {
	t.Parallel()
	const python = "../../.cache/proton/bin/python"
	cluster.NeedSetup(t, python)
	Test(t, Worker{NewRecognizer: NewAMQP, Command: func(addrs []string) *exec.Cmd {
		cmd := exec.Command(python, "-B", "../../examples/python/worker.py", URLs(addrs))
		cmd.Env = append(os.Environ(), "PYTHONPATH=../../python")
		return cmd
	}})
}
