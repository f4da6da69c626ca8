package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/base/redirect"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/cli/fleet"
)

type autoscaleCmd struct {
	Scaling   []string      `help:"Addresses of /v1/scaling: the --http address of each coordinator (default ${default})." default:"http://127.0.0.1:7080" placeholder:"URL,..."`
	Min       int           `help:"Minimum number of workers (default ${default})." default:"1" placeholder:"N"`
	Max       int           `help:"Maximum number of workers (default ${default})." default:"8" placeholder:"N"`
	Fixed     string        `help:"File with a worker count that overrides the recommendation. It is reread at every poll, and may be missing." placeholder:"FILE"`
	Every     time.Duration `help:"Polling interval (default ${default})." default:"2s" placeholder:"DURATION"`
	TokenFile string        `name:"http-token-file" help:"File with the bearer token for the coordinators' --http address." placeholder:"FILE"`
	Command   []string      `arg:"" passthrough:"" help:"Worker command line, such as: -- ./flights worker --coordinator HOST:PORT"`
}

// finalPolls is the number of unanswered polls after a worker's clean exit that mark the end of the
// job.
const finalPolls = 5

// Run starts and stops workers until the job ends or a signal arrives.
func (c autoscaleCmd) Run(ctx context.Context, w io.Writer) error {
	if len(c.Command) > 0 && c.Command[0] == "--" {
		c.Command = c.Command[1:]
	}
	if len(c.Command) == 0 || c.Min < 1 || c.Max < c.Min {
		return errors.New("autoscale needs a worker command, and 1 <= --min <= --max: " +
			"sabot autoscale --min 1 --max 8 -- ./flights worker")
	}
	token, err := secret.Read(c.TokenFile)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	log := slog.New(slog.NewTextHandler(w, nil))
	s := scaler{
		autoscaleCmd: c,
		fleet:        fleet.New(c.Command, log, w),
		client:       &http.Client{Timeout: 5 * time.Second, CheckRedirect: redirect.Check},
		token:        token,
		log:          log,
	}
	err = s.run(ctx)
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
	defer cancel()
	s.fleet.Close(last)
	return err
}

// scaler is a control loop that matches the number of local workers to the coordinator's
// recommendation.
type scaler struct {
	autoscaleCmd
	fleet    *fleet.Fleet
	client   *http.Client
	token    secret.Token
	log      *slog.Logger
	want     int
	released time.Time // a worker's last clean exit; zero if a coordinator has responded since
}

func (s *scaler) run(ctx context.Context) error {
	s.want = s.Min // load cannot be measured without a worker
	tick := time.NewTicker(s.Every)
	defer tick.Stop()
	for {
		if err := s.fleet.Resize(s.want); err != nil {
			return err
		}
		select {
		case m := <-s.fleet.Exits():
			s.fleet.Exited(m)
			if s.fleet.Released() {
				s.released = time.Now()
				s.want = s.fleet.Size() // until a coordinator asks for more
			}
		case <-tick.C:
			if over := s.poll(ctx); over {
				s.log.Info("the job has ended")
				return nil
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// poll updates the desired worker count and reports whether the job has ended.
func (s *scaler) poll(ctx context.Context) (over bool) {
	n, reason, err := s.recommended(ctx)
	n = min(max(n, s.Min), s.Max)
	if err == nil {
		var fixed int
		if fixed, err = s.fixed(); fixed > 0 {
			n, reason = fixed, "fixed"
		}
	}
	switch {
	case err == nil:
		s.released = time.Time{}
		if n != s.want {
			s.log.Info("scaling the workers", "workers", n, "before", s.want, "reason", reason)
		}
		s.want = n
	case !s.released.IsZero():
		return time.Since(s.released) >= finalPolls*s.Every && s.fleet.Size() == 0
	default:
		s.log.Warn("could not get the desired worker count", "workers", s.want, "error", err)
	}
	return false
}

// fixed returns the worker count in the --fixed file, or 0 if the file is missing or empty.
func (s *scaler) fixed() (n int, err error) {
	if s.Fixed == "" {
		return 0, nil
	}
	b, err := os.ReadFile(s.Fixed)
	text := strings.TrimSpace(string(b))
	if errors.Is(err, os.ErrNotExist) || (err == nil && text == "") {
		return 0, nil
	}
	if err == nil {
		if n, err = strconv.Atoi(text); err == nil && n < 1 {
			err = fmt.Errorf("the worker count must be positive, not %d", n)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", s.Fixed, err)
	}
	return n, nil
}

// recommended returns the leader's recommended worker count. A standby repeats it, or responds with an error.
func (s *scaler) recommended(ctx context.Context) (n int, reason string, err error) {
	var errs []error
	for _, addr := range s.Scaling {
		var answer struct {
			Workers int
			Reason  string
		}
		if err := s.get(ctx, strings.TrimSuffix(addr, "/")+"/v1/scaling", &answer); err != nil {
			errs = append(errs, err)
			continue
		}
		return answer.Workers, answer.Reason, nil
	}
	return 0, "", errors.Join(errs...)
}

func (s *scaler) get(ctx context.Context, url string, answer any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	if s.token.Set() {
		req.Header.Set("Authorization", s.token.Header())
	}
	res, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 200)) // only for the message
		return fmt.Errorf("GET %s: %s: %s", url, res.Status, strings.TrimSpace(string(text)))
	}
	return json.NewDecoder(res.Body).Decode(answer)
}
