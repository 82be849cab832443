package node

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/events"
	"github.com/oncemq/oncemq/internal/admin/metrics"
	"github.com/oncemq/oncemq/internal/admin/samples"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/security/logins"
)

// process holds the state that survives when Serve reopens a node: the event log, the metrics and the
// reloadable settings.
type process struct {
	log      *events.Log
	logger   *slog.Logger
	metrics  *metrics.Metrics
	samples  samples.Recorder
	sources  config.Sources
	watch    atomic.Pointer[config.Watch]
	logins   atomic.Pointer[logins.Settings]
	security atomic.Pointer[config.Security]
	tls      *certs.Listener // nil if no listener has TLS
	backedUp atomic.Int64    // Unix time of the last backup, in seconds
	// inspecting holds a token during an inspection, so that requests do not pile up behind a file system that hangs.
	inspecting chan struct{}

	mu         sync.Mutex // serializes reloads, and guards the fields below
	values     config.Values
	loginFiles map[string]time.Time // the result of loginFileTimes when those files were read
}

// startProcess creates o.process, unless it already exists.
func (o *Options) startProcess() (err error) {
	if o.process != nil {
		return nil
	}
	p := &process{log: events.New(o.Logger.Handler()), metrics: metrics.New(), sources: o.Sources, values: o.Values}
	p.logger = p.log.Logger()
	p.inspecting = make(chan struct{}, 1)
	if p.tls, err = p.configure(&o.Config); err == nil {
		o.process, o.Logger = p, p.logger
	}
	return err
}

// revokedName is the file in the data directory with the revocations that the node has seen.
const revokedName = "REVOKED"

// loadCertificates reads the certificates that a configuration names, if any. Errors wrap certs.ErrFiles.
func loadCertificates(cfg *config.Serve, logger *slog.Logger) (*certs.Listener, error) {
	if cfg.TLSCert == "" {
		return nil, nil
	}
	return certs.NewListener(certs.Files{
		Cert: cfg.TLSCert, Key: cfg.TLSKey, TLS12: cfg.TLS12, ClientCA: cfg.TLSClientCA, Required: cfg.TLSRequireClientCert,
		CRL: cfg.TLSCRL, Revoked: filepath.Join(cfg.Data, revokedName),
	}, logger)
}

// configure applies the reloadable settings, except for the certificates, which it loads and returns. On error
// nothing has changed.
func (p *process) configure(cfg *config.Serve) (*certs.Listener, error) {
	files := loginFileTimes(cfg)
	rules, err := loadLogins(cfg)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	tls, err := loadCertificates(cfg, p.logger)
	if err == nil {
		err = p.log.Configure(cfg.LogLevels, cfg.AuditLog)
	}
	if err == nil {
		p.watch.Store(new(cfg.Watch))
		p.setSecurity(cfg.Security)
		if old := p.logins.Load(); old != nil {
			rules.Providers.Inherit(old.Providers)
			rules.Directory.Inherit(old.Directory)
		}
		p.logins.Store(rules)
		p.loginFiles = files
	}
	return tls, err
}

// Settings implements admin.Process.
func (p *process) Settings() []adminapi.Setting {
	p.mu.Lock()
	defer p.mu.Unlock()
	return ShowSettings(p.values)
}

// ShowSettings converts values to their form in the admin API.
func ShowSettings(values config.Values) (all []adminapi.Setting) {
	for _, v := range values {
		if v.Traits&config.Hidden == 0 || v.Origin != config.FromDefault {
			s := adminapi.Setting{Name: v.Name, Value: v.Text, Origin: v.Origin, Reloads: v.Traits&config.Reloads != 0}
			s.Default = v.DefaultText()
			all = append(all, s)
		}
	}
	return all
}

// BackedUp implements admin.Process.
func (p *process) BackedUp(at time.Time) { p.backedUp.Store(at.Unix()) }

// Events implements admin.Process.
func (p *process) Events() []events.Event { return p.log.Recent() }

// Reload implements admin.Process.
func (p *process) Reload() (adminapi.Reloaded, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	done, err := p.reload()
	if err != nil {
		p.logger.Error("nothing was reloaded", "event", "config.refused", "error", err)
	} else {
		p.logger.Info("settings reloaded", "event", "config.reloaded", "changed", done.Changed, "restart", done.Restart)
	}
	return done, err
}

func (p *process) reload() (done adminapi.Reloaded, err error) {
	if p.values == nil {
		return done, errors.New("this node was configured by a program and has no settings to reload")
	}
	values, err := p.sources.Load()
	if err != nil {
		return done, err
	}
	cfg, err := values.Parse()
	if err != nil {
		return done, err
	}
	tls, err := p.configure(&cfg)
	if err != nil {
		return done, err
	}
	if ignored := IgnoredSettings(values, &cfg, true); len(ignored) > 0 {
		p.logger.Warn("a setting has no effect", "event", "config.ignored", "detail", strings.Join(ignored, "\n"))
	}
	both := tls != nil && p.tls != nil // turning TLS on or off needs a restart
	if both {
		p.tls.Adopt(tls)
	}
	done, p.values = adminapi.Reloaded{Changed: []string{}, Restart: []string{}}, slices.Clone(p.values)
	for i, v := range values {
		switch {
		case v.Text == p.values[i].Text:
		case v.Traits&config.Reloads != 0 && (both || !strings.HasPrefix(v.Name, "tls-")):
			done.Changed = append(done.Changed, v.Name)
		default:
			done.Restart = append(done.Restart, v.Name)
			continue
		}
		p.values[i] = v
	}
	return done, nil
}
