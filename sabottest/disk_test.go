package sabottest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore/mem"
)

type pageView struct {
	At   time.Time
	Page string
}

type pageViews struct {
	Page                   string
	WindowStart, WindowEnd time.Time
	Count                  int64
}

func pageViewsJob() *sabot.Job {
	job := sabot.NewJob("visits")
	job.Source("in", Source[pageView](), sabot.EventTime("at")).KeyBy("page").Window(sabot.Tumbling(time.Minute)).
		Aggregate("count", sabot.Count()).Sink("out", Sink[pageViews]())
	return job
}

// A full disk ends the job with an error that names the cause. Once there is space again, the job
// resumes, and no row is lost or counted twice.
func TestFullDisk(t *testing.T) {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	writes := 0
	for at := 0; ; at++ {
		h := newHarness(t, pageViewsJob, nil)
		seen := 0
		h.bucket = fault.Wrap(mem.New(), func(c fault.Call) (f fault.Fault) {
			if c.Op != fault.Put && c.Op != fault.PutIf {
				return f
			}
			if seen++; seen-1 == at {
				f.Before = sabot.WithKind(sabot.Invalid,
					fmt.Errorf("write %s: %w: the disk is full", c.Key, syscall.ENOSPC))
			}
			return f
		})
		for i := range 3 {
			Feed(h, "in", pageView{noon.Add(time.Duration(i) * 40 * time.Second), "home"})
		}
		err := h.start()
		if err == nil {
			if writes = at; writes == 0 {
				t.Fatal("the job wrote nothing")
			}
			break
		}
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "the disk is full") {
			t.Fatalf("write %d fails: the job ended with %v of kind %s, want the error of the disk, of kind invalid",
				at, err, sabot.KindOf(err))
		}
		Want(h, "out", pageViews{"home", noon, noon.Add(time.Minute), 2},
			pageViews{"home", noon.Add(time.Minute), noon.Add(2 * time.Minute), 1})
	}
	if writes < 10 {
		t.Errorf("only %d writes were tested", writes)
	}
}
