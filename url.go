package oncemq

import (
	"fmt"
	"net/url"

	"github.com/oncemq/oncemq/internal/transport/addrlist"
)

// parseURLs reads the address list. Credentials in it are stored in cfg, unless cfg names a user.
func parseURLs(urls string, cfg *Config) (addrs []string, how addrlist.Transport, err error) {
	list, err := addrlist.Parse(urls)
	if err == nil {
		err = cfg.Credentials.fill(list.Userinfo)
	}
	if err != nil {
		return nil, how, fmt.Errorf("oncemq: %w", err)
	}
	return list.Addrs, list.Transport, nil
}

// fill takes the user and password from a URL's percent-encoded userinfo, unless c already names a user.
func (c *Credentials) fill(userinfo string) error {
	if userinfo == "" || c.User != "" {
		return nil
	}
	u, err := url.Parse("x://" + userinfo + "@host")
	if err != nil {
		return addrlist.ErrAmbiguous
	}
	c.User = u.User.Username()
	if password, ok := u.User.Password(); ok {
		c.Password = password
	}
	return nil
}
