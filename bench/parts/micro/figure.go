package micro

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/sabot-stream/sabot/bench/harness/report"
)

// Figure is one measurement.
type Figure = report.Figure

// printer prints figures as soon as they are measured.
type printer struct {
	w      io.Writer
	asJSON bool
	begun  bool
}

func (p *printer) print(f Figure) error {
	if p.asJSON {
		return json.NewEncoder(p.w).Encode(f)
	}
	if !p.begun {
		p.begun = true
		if _, err := fmt.Fprintf(p.w, "%-30s %-10s %12s %12s %8s\n", "NAME", "UNIT", "SABOT", "BASELINE",
			"RATIO"); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(p.w, "%-30s %-10s %12s %12s %8.2f\n", f.Name, f.Unit, report.Format(f.Value),
		report.Format(f.Baseline), f.Ratio)
	return err
}
