package export

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// markImported adds the delivery annotation that tells the broker whether to skip a message whose duplicate ID it
// remembers.
func markImported(message []byte, skipDuplicates bool) ([]byte, error) {
	s, err := msgcodec.ParseSections(message, limits)
	if err != nil || !bytes.Contains(s.ApplicationProperties, []byte("_DUPL_ID")) {
		return message, err
	}
	mark := msgcodec.Symbol(command.RestoreAnnotation)
	if skipDuplicates || forward.Export.Rule(forward.DuplicateID) == forward.Checked {
		mark = command.NoReturnAnnotation
	}
	unmarkImported(&s)
	notes := forward.EntriesOf(s.DeliveryAnnotations)
	notes.Put(mark, true)
	s.DeliveryAnnotations = notes.Section(msgcodec.SectionDeliveryAnnotations)
	return s.Join(), nil
}

// unmarkImported removes markImported's annotation.
func unmarkImported(s *msgcodec.Sections) {
	if notes := forward.EntriesOf(s.DeliveryAnnotations); len(notes) > 0 {
		notes.Remove(command.RestoreAnnotation)
		notes.Remove(command.NoReturnAnnotation)
		s.DeliveryAnnotations = notes.Section(msgcodec.SectionDeliveryAnnotations)
	}
}
