package oncepgx

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestURLIsUsedAsItWasMeant(t *testing.T) {
	for text, password := range map[string]string{
		"postgres://me:secret@db/shop":                             "secret",
		"postgresql://me:secret@db:5432,standby:5432/shop":         "secret",
		" postgres://me:secret@db/shop\r\n":                        "secret",
		"postgres://me:a%40b%2Fc@db/shop":                          "a@b/c",
		"postgres://me:a#b?c:d=e@db/shop":                          "a#b?c:d=e",
		"postgres://me@db/shop?password=a@b&application_name=c@d":  "a@b",
		"postgres:///shop?host=db&user=me&password=a@b":            "a@b",
		"postgres://me@db/shop?options=-c%20search_path%3Dtenant":  "",
		"host=db dbname=shop user=me password='a@b/c d'":           "a@b/c d",
		"TimeZone=UTC host = db dbname=shop user=me password=a://": "a://",
	} {
		c, err := parseURL(text, pgx.ParseConfig)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if c.Host != "db" || c.Database != "shop" || c.User != "me" || password != "" && c.Password != password {
			t.Errorf("%q is %s:%s at %s/%s", text, c.User, c.Password, c.Host, c.Database)
		}
	}
}

// Each part of each password has XX or 77.
func TestURLIsRefusedWithoutItsPassword(t *testing.T) {
	for text, want := range map[string]string{
		"jdbc:postgresql://db/shop?user=me&password=XX":        `not "jdbc:postgresql://"`,
		"postgresql+psycopg://me:XX@db/shop?sslmode=require":   `not "postgresql+psycopg://"`,
		`"postgres://me:XX@db/shop?sslmode=require"`:           `not "\"postgres://"`,
		"mysql://me:XX@db/shop":                                `not "mysql://"`,
		"DATABASE_URL=postgres://me:XX@db/shop":                "must begin with postgres://",
		"me:XX@tcp(db)/shop?parseTime=true":                    "must begin with postgres://",
		"Host=db;Username=me;Password=XX":                      "must begin with postgres://",
		"postgres://me:XX@XX@db/shop":                          "percent-encode",
		"postgres://me:XX@XX/XX@db/shop":                       "percent-encode",
		"postgres://me:XX@XX?XX=XX@db/shop":                    "percent-encode",
		"postgres://me:77/XX@db/shop":                          "percent-encode",
		"postgres://me:XX/XX?XX@db/shop":                       "percent-encode",
		"postgres://me:XX%XX@db/shop":                          "password",
		"postgres://me@db/shop?password=XX&XX":                 "percent-encode",
		"host=db password=XX XX dbname=shop":                   "invalid",
		"postgres://me:XX@db/shop?sslmode=sometimes":           "sslmode is invalid",
		"postgres://db/shop?password=XX&sslrootcert=absent.ca": "absent.ca",
	} {
		_, fromOpen := Open(text)
		_, fromService := NewService("shop", "amqp://broker.invalid", text, nil)
		for _, err := range []error{fromOpen, fromService} {
			got := fmt.Sprint(err)
			if !strings.Contains(got, want) || strings.Contains(got, "XX") || strings.Contains(got, "77") {
				t.Errorf("%q: %s; want %q", text, got, want)
			}
		}
	}
}
