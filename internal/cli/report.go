package cli

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
)

// reportPart is a file of a report. Its name lacks the extension.
type reportPart struct {
	name    string
	request interface {
		Open(context.Context, adminapi.Client) (*http.Response, error)
	}
}

// reportParts need only the view permission, which reveals neither secrets nor messages.
var reportParts = []reportPart{
	{"status", adminapi.GetStatus()},
	{"node", adminapi.GetNode()},
	{"config", adminapi.ListSettings().FirstPage()},
	listPart(adminapi.ListEvents()),
	{"goroutines", adminapi.GetGoroutines()},
	{"metrics", adminapi.GetMetrics()},
	{"cluster", adminapi.GetCluster()},
	listPart(adminapi.ListQueues()),
	listPart(adminapi.ListSubscriptions()),
	listPart(adminapi.ListConsumers()),
	listPart(adminapi.ListConnections()),
	listPart(adminapi.ListPreparedTransactions()),
	listPart(adminapi.ListRoutes()),
	listPart(adminapi.ListBridges()),
	listPart(adminapi.ListPolicies()),
	listPart(adminapi.ListRoles()),
	listPart(adminapi.ListUsers()),
}

func listPart[T any](l adminapi.Listing[T]) reportPart { return reportPart{l.Key(), l.FirstPage()} }

func reportCommand() *cobra.Command {
	return onCluster("report [FILE|-]", `Write a zip file of diagnostics for a support request
It contains settings, events, metrics, and the names and statistics of queues, users and
clients. It contains no passwords, tokens, keys or messages. Parts that the node cannot provide,
for example without a quorum, are noted in the file. With -, it goes to standard output.`, report)
}

func report(c *call) error {
	name := append(c.args, time.Now().Format("oncemq-report-20060102-150405.zip"))[0]
	if name == "-" && terminal.Is(c.OutOrStdout()) {
		return fmt.Errorf("%w: refusing to write a zip file to a terminal; name a file or redirect the output",
			config.ErrUsage)
	}
	if err := tell(c, adminapi.GetStatus()); err != nil {
		return err
	}
	var missing []string
	var err error
	if name == "-" {
		missing, err = c.writeReport(terminal.Raw(c.OutOrStdout()))
		name = "standard output"
		c.SetOut(c.ErrOrStderr())
	} else {
		missing, err = c.saveReport(name)
	}
	if err != nil {
		return err
	}
	return c.printResult(object{"file": name, "missing": missing}, "%s has %d of %d parts", name,
		len(reportParts)-len(missing), len(reportParts))
}

// saveReport is writeReport to a new file, which it removes after an error.
func (c *call) saveReport(name string) (missing []string, err error) {
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	missing, err = c.writeReport(file)
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(name))
	}
	return missing, nil
}

// writeReport writes the zip file, and returns the names of the parts that the node could not provide.
func (c *call) writeReport(to io.Writer) ([]string, error) {
	bundle, missing := zip.NewWriter(to), []string{}
	for _, part := range reportParts {
		body, suffix, err := c.fetch(part)
		if err != nil {
			body = []byte(err.Error())
			suffix = ".error"
			missing = append(missing, part.name)
		}
		header := zip.FileHeader{Name: part.name + suffix, Method: zip.Deflate, Modified: time.Now()}
		w, err := bundle.CreateHeader(&header)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(body); err != nil {
			return nil, err
		}
	}
	return missing, bundle.Close()
}

func (c *call) fetch(part reportPart) (body []byte, suffix string, err error) {
	ctx, cancel := context.WithTimeout(c.Context(), adminTimeout)
	defer cancel()
	resp, err := part.request.Open(ctx, c.api)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	suffix = ".txt"
	if strings.HasSuffix(resp.Header.Get("Content-Type"), "json") {
		suffix = ".json"
	}
	body, err = io.ReadAll(resp.Body)
	return body, suffix, err
}
