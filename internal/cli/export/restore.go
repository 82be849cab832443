package export

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// markImported adds the delivery annotations that tell the broker whether to skip a message whose duplicate ID it
// remembers, and whether to skip routes. The first also lets a schedule pass that a new message may not have. Such
// annotations in the file itself do not count.
func markImported(message []byte, opts ImportOptions) ([]byte, error) {
	s, err := msgcodec.ParseSections(message, limits)
	if err != nil {
		return message, err
	}
	needsMark := bytes.Contains(s.ApplicationProperties, []byte("_DUPL_ID")) || jms.CheckSchedule(message) != nil
	if !needsMark && !opts.SkipRoutes && s.DeliveryAnnotations == nil {
		return message, nil
	}
	mark := msgcodec.Symbol(command.RestoreAnnotation)
	if opts.SkipDuplicates || forward.Export.Rule(forward.DuplicateID) == forward.Checked {
		mark = command.NoReturnAnnotation
	}
	unmarkImported(&s)
	notes := forward.EntriesOf(s.DeliveryAnnotations)
	if needsMark {
		notes.Put(mark, true)
	}
	if opts.SkipRoutes {
		notes.Put(msgcodec.Symbol(command.SkipRoutesAnnotation), true)
	}
	s.DeliveryAnnotations = notes.Section(msgcodec.SectionDeliveryAnnotations)
	return s.Join(), nil
}

// unmarkImported removes markImported's annotations, and that of an outbox. Each concerns only one send.
func unmarkImported(s *msgcodec.Sections) {
	if notes := forward.EntriesOf(s.DeliveryAnnotations); len(notes) > 0 {
		notes.Remove(command.RestoreAnnotation)
		notes.Remove(command.SkipRoutesAnnotation)
		notes.Remove(command.NoReturnAnnotation)
		notes.Remove(forward.FromOutbox)
		s.DeliveryAnnotations = notes.Section(msgcodec.SectionDeliveryAnnotations)
	}
}
