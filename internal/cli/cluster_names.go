package cli

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// namesOf returns the members' names, which needs no majority. It returns none if the node does not tell them.
func namesOf(c *call) adminapi.Names {
	cl, _ := ask(c, adminapi.GetCluster().With(adminapi.Stale)) // the IDs are enough for a result
	return cl.Names()
}

// printNamed is printResult for a line that mentions nodes by their IDs.
func printNamed(c *call, v any, format string, args ...any) error {
	return c.printResult(v, "%s", namesOf(c).Explain(fmt.Sprintf(format, args...)))
}

// namedError returns an error that mentions nodes by their IDs.
func namedError(c *call, format string, args ...any) error {
	return errors.New(namesOf(c).Explain(fmt.Sprintf(format, args...)))
}

// withOwnView adds what the node itself knows to the error of a request that needed a majority.
func (c *call) withOwnView(err error) error {
	if adminapi.StatusOf(err) != http.StatusServiceUnavailable {
		return err
	}
	status, _ := ask(c, adminapi.GetStatus()) // without it, there is nothing to add
	var lines []string
	if missing := status.Missing(); missing != "" {
		lines = append(lines, missing+": start the missing nodes, or repair the network to them")
	}
	for _, alarm := range status.Alarms {
		lines = append(lines, adminapi.Names{status.Node: status.Name}.Of(status.Node)+" reports: "+alarm)
	}
	if len(lines) == 0 {
		return err
	}
	return fmt.Errorf("%w\n%s", err, strings.Join(lines, "\n"))
}
