package cli

import (
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// columns has the JSON keys of the fields that a table shows. -o name shows only the first, and -o wide adds wide.
type columns struct{ usual, wide []string }

// columnsOf returns the columns for fields of a result of [adminapi.FieldsOf].
func columnsOf(fields ...any) columns { return columns{usual: adminapi.Keys(fields...)} }

func (c columns) andWide(fields ...any) columns {
	c.wide = adminapi.Keys(fields...)
	return c
}

func (c columns) all() []string { return slices.Concat(c.usual, c.wide) }
