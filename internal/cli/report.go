package cli

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
)

// reportPaths are the API paths that a report includes. They need only the view permission, which reveals
// neither secrets nor messages.
var reportPaths = strings.Fields("status node node/config node/events node/goroutines ../../metrics cluster " +
	"queues subscriptions consumers connections transactions policies roles users")

func reportCommand() *cobra.Command {
	return remote("report [FILE]", `Write a zip file of diagnostics for a support request
It contains settings, events, metrics, and the names and statistics of queues, users and
clients. It contains no passwords, tokens, keys or messages. Parts that the node cannot provide,
for example without a quorum, are noted in the file.`, report)
}

func report(c *call) error {
	if err := c.get(admin.Path("status"), nil); err != nil {
		return err
	}
	name := append(c.args, time.Now().Format("oncemq-report-20060102-150405.zip"))[0]
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	bundle, missing := zip.NewWriter(file), []string{}
	for _, part := range reportPaths {
		body, suffix, failed := c.fetch(path.Join(admin.Path(), part))
		if failed != nil {
			body, suffix, missing = []byte(failed.Error()), ".error", append(missing, path.Base(part))
		}
		var w io.Writer
		if w, err = bundle.CreateHeader(&zip.FileHeader{Name: path.Base(part) + suffix, Method: zip.Deflate, Modified: time.Now()}); err == nil {
			_, err = w.Write(body)
		}
		if err != nil {
			break
		}
	}
	if err = errors.Join(err, bundle.Close(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return c.printResult(object{"file": name, "missing": missing}, "%s has %d of %d parts", name,
		len(reportPaths)-len(missing), len(reportPaths))
}

func (c *call) fetch(path string) (body []byte, suffix string, err error) {
	ctx, cancel := context.WithTimeout(c.Context(), adminTimeout)
	defer cancel()
	resp, err := c.api.Open(ctx, http.MethodGet, fmt.Sprintf("%s?limit=%d", path, admin.MaxPage), nil)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	if suffix = ".txt"; strings.HasSuffix(resp.Header.Get("Content-Type"), "json") {
		suffix = ".json"
	}
	body, err = io.ReadAll(resp.Body)
	return body, suffix, err
}
