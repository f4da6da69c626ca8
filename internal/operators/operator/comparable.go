package operator

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// CheckOrderable returns an error unless users may sort rows by a column.
func CheckOrderable(column arrow.Field) error {
	if err := types.CheckOrderable(column.Type); err != nil {
		return fmt.Errorf("cannot order rows by column %q: %w", column.Name, err)
	}
	return nil
}

// CheckComparable returns an error unless users may group or join rows by a column.
func CheckComparable(column arrow.Field) error {
	if err := types.CheckComparable(column.Type); err != nil {
		return fmt.Errorf("column %q cannot be a key: %w", column.Name, err)
	}
	return nil
}
